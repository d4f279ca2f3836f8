package redisstore

import (
	"embed"
	"fmt"
	"regexp"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
)

// script is the action that runs a Lua script.
//
// Its KEYS are the locks, their companions and the fence counter. Its ARGV are the value of each
// hold, the highest fencing token, the TTL, and the further arguments of a single request.
type script struct {
	// command and body are EVALSHA and the hash, or EVAL and the source. They are boxed only once.
	command, body any
	companion     companion
	withSource    *script // the same script as EVAL
}

// newScript loads a file of lua/, whose header describes its arguments and replies, and puts
// prelude before it.
func newScript(file string, companion companion, prelude string) *script {
	source := prelude + includeLine.ReplaceAllStringFunc(readLua(file), func(line string) string {
		return readLua(includeLine.FindStringSubmatch(line)[1])
	})
	return &script{
		command: "EVALSHA", body: redis.NewScript(source).Hash(), companion: companion,
		withSource: &script{command: "EVAL", body: source, companion: companion},
	}
}

//go:embed lua
var luaFiles embed.FS

var includeLine = regexp.MustCompile(`(?m)^-- include (\S+)$`)

func readLua(file string) string {
	text, err := luaFiles.ReadFile("lua/" + file)
	if err != nil {
		panic(err)
	}
	return string(text)
}

func (s *script) appendCommands(commands []redis.Cmder, batch []*redisconn.Request) []redis.Cmder {
	n, first := len(batch), requestOf(batch[0])
	args := make([]any, 3*n+4, 3*n+6+len(first.args))
	args[0], args[1], args[2] = s.command, s.body, 2*n+1
	keys, values := args[3:], args[2*n+4:]

	var fence int64
	for i, member := range batch {
		r := requestOf(member)
		keys[i], keys[n+i], values[i] = r.keys.lock, r.keys.companion(s.companion), r.Secret()
		fence = max(fence, r.fence)
	}
	keys[2*n] = first.counter
	if first.keyScope == lockInPlaceOfAll {
		keys[1], keys[2] = keys[0], keys[0]
	}
	if first.joins { // it is alone
		args = slices.Insert(args, 6, any(first.keys.companion(joinGuard)))
		args[2] = 4
	}

	args = append(append(args, fence, first.ttl), first.args...)
	command := redis.NewCmd(first.Context, args...)
	for _, r := range batch {
		r.Command = command
	}
	return append(commands, command)
}

// reply is the reply of a script: a status, followed by its details.
type reply []any

// The statuses with which a reply begins.
const (
	statusHeld       = "held"
	statusRefused    = "refused"
	statusGone       = "gone"
	statusTaken      = "taken"
	statusConflict   = "conflict"
	statusBadCounter = "counter"
	statusUnbatched  = "singly" // the request was left out of its batch and must be sent alone
)

func (r reply) status() string     { return r.text(0) }
func (r reply) text(i int) string  { return element[string](r, i) }
func (r reply) number(i int) int64 { return element[int64](r, i) }

// element returns r[i], or the zero value if that is missing or of another type.
func element[T any](r reply, i int) (value T) {
	if i < len(r) {
		value, _ = r[i].(T)
	}
	return value
}

// err returns the error that the status means for the request.
func (r reply) err(req *request) error {
	switch r.status() {
	case statusHeld:
		return nil
	case statusGone:
		return driver.ErrGone
	case statusTaken:
		return driver.ErrTaken
	case statusConflict:
		return fmt.Errorf("%w: %s", driver.ErrConflict, driver.Quote(req.keys.lock))
	case statusBadCounter:
		return fmt.Errorf("%w: the fence counter %s holds an invalid value and must be deleted", driver.ErrConflict, driver.Quote(req.counter))
	default:
		return fmt.Errorf("%w: unexpected reply from a script", driver.ErrInconclusive)
	}
}
