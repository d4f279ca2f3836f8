package redisstore

import (
	"embed"
	"fmt"
	"regexp"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// script is the action of a Lua script. The server knows it by its hash once it has been sent there as a whole.
//
// Its KEYS are the locks, their companions, and the fence counter; its ARGV the value of each hold, the greatest fence, the TTL, and
// what else a single request brings.
type script struct {
	how, text any       // EVALSHA and the hash, or EVAL and the source
	companion companion // of which key it knows beside each lock
	whole     *script   // the same with EVAL
}

// newScript reads a file of lua/, which says what it is given and what it answers. before is put in front of it.
func newScript(file string, companion companion, before string) *script {
	source := before + includes.ReplaceAllStringFunc(read(file), func(line string) string { return read(includes.FindStringSubmatch(line)[1]) })
	return &script{"EVALSHA", redis.NewScript(source).Hash(), companion, &script{"EVAL", source, companion, nil}}
}

//go:embed lua
var files embed.FS

var includes = regexp.MustCompile(`(?m)^-- include (\S+)$`)

func read(file string) string {
	text, err := files.ReadFile("lua/" + file)
	if err != nil {
		panic(err) // one of ours is missing
	}
	return string(text)
}

// run has the server of r's key run the script. One that does not know it is sent the whole text.
func (s *script) run(rt *router, r *request, args ...any) (reply, error) {
	r.action, r.args = s, args
	err := rt.execute(r)
	if err != nil && hasErrorPrefix(err, "NOSCRIPT") {
		r.action = s.whole
		err = rt.execute(r)
	}
	if err != nil {
		return nil, rt.classifyError(r, err)
	}
	if !rt.counterKnown.Load() && (rt.counterPerSlot.Load() || r.counter != r.keys.counter(true)) {
		rt.counterKnown.Store(true)
	}
	answer := r.commands[0].(*redis.Cmd).Val()
	array, _ := answer.([]any)
	switch {
	case len(array) == 0: // one word for all
		return reply{answer}, nil
	case at[[]any](array, 0) != nil: // a reply for each
		return at[[]any](array, r.index), nil
	}
	return array, nil
}

func (s *script) add(pipeline []redis.Cmder, requests []*request) []redis.Cmder {
	n, first, fence := len(requests), requests[0], int64(0)
	args := make([]any, 3*n+4, 3*n+6+len(first.args))
	args[0], args[1], args[2] = s.how, s.text, 2*n+1
	keys, values := args[3:], args[2*n+4:]
	for i, r := range requests {
		keys[i], keys[n+i], values[i] = r.keys.lock, r.keys.companion(s.companion), r.value
		fence = max(fence, r.fence)
	}
	keys[2*n] = first.counter
	args = append(append(args, fence, first.ttl), first.args...)
	return append(pipeline, redis.NewCmd(first.ctx, args...))
}

// reply is what scripts answer: a word, and what goes with it.
type reply []any

func (r reply) text(i int) string  { return at[string](r, i) }
func (r reply) number(i int) int64 { return at[int64](r, i) }

// at returns the zero T where r has none.
func at[T any](r reply, i int) (value T) {
	if i < len(r) {
		value, _ = r[i].(T)
	}
	return value
}

// verdict returns the error that the first word means.
func (r reply) status(asked *request) error {
	switch r.text(0) {
	case "held":
		return nil
	case "gone":
		return driver.ErrGone
	case "taken":
		return driver.ErrTaken
	case "conflict":
		return fmt.Errorf("%w: %s", driver.ErrConflict, driver.Quote(asked.keys.lock))
	case "counter":
		return fmt.Errorf("%w: the fence counter %s is none, and has to be deleted", driver.ErrConflict, driver.Quote(asked.counter))
	default:
		return fmt.Errorf("%w: the script's answer is not understood", driver.ErrUnavailable)
	}
}
