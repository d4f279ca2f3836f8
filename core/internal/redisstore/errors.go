package redisstore

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// explain wraps what go-redis or a server said to r in what it means for a lock.
func (rt *router) classifyError(r *request, err error) error {
	if text, _, found := strings.Cut(err.Error(), ", with args beginning with"); found {
		err = serverError(text) // without the arguments, the key and the owner, which nobody may read in a log
	}
	switch {
	case rt.unusable != nil:
		return rt.unusable
	case errors.Is(err, redis.ErrClosed):
		return fmt.Errorf("%w: the Redis client is closed: %w", driver.ErrClosed, err)
	case hasErrorPrefix(err, "NOPERM", "WRONGPASS", "NOAUTH", "unauthenticated", "ACL failure in script", "The user executing the script can't"):
		return fmt.Errorf("%w: %w", driver.ErrDenied, err)
	case !rt.any.alone && hasErrorPrefix(err, "MOVED", "ASK"): // to a client of one server
		return fmt.Errorf("%w: the server is one of a Cluster, which needs a client for it: %w", driver.ErrInvalidOption, err)
	case hasErrorPrefix(err, "MOVED", "ASK"): // with which word a Cluster's client gives up depends on its MaxRedirects
		return fmt.Errorf("%w: %w: %w", driver.ErrUnavailable, errSlotMigrating, err)
	case hasErrorPrefix(err, "WRONGTYPE"):
		return fmt.Errorf("%w: %w", driver.ErrConflict, err)
	case !r.replyLost && !r.keySet && (unsent(err) || hasErrorPrefix(err, refusals...)):
		return fmt.Errorf("%w: %w", driver.ErrUnsent, err)
	}
	return fmt.Errorf("%w: %w", driver.ErrUnavailable, err)
}

// moving tells whether the server is well, and the slot is on its way to another or has gone there.
func isRedirect(err error) bool { return hasErrorPrefix(err, "TRYAGAIN", "ASK", "MOVED") }

// errMoving says so with the one word by which a fallback tells it from an outage.
const errSlotMigrating = serverError("TRYAGAIN the slot of the lock is on its way to another server")

// rephrased is a reply of the server in other words.
type serverError string

func (e serverError) Error() string { return string(e) }

// RedisError implements redis.Error.
func (serverError) RedisError() {}

// refusals are what a server says that carries out nothing. To a script's first write it says so as well, and then to no later one.
var refusals = []string{"LOADING", "READONLY", "NOREPLICAS", "MISCONF", "OOM", "MASTERDOWN", "BUSY", "CLUSTERDOWN", "TRYAGAIN",
	"max number of clients"}

// says tells whether err is a reply of the server that begins with one of words, or tells that one of a script's commands was
// answered so.
func hasErrorPrefix(err error, words ...string) bool {
	var reply redis.Error
	if !errors.As(err, &reply) {
		return false
	}
	text := strings.TrimPrefix(reply.Error(), "ERR ")
	for _, word := range words {
		if strings.HasPrefix(text, word) || strings.Contains(text, ": "+word) || strings.Contains(text, ": -"+word) {
			return true
		}
	}
	return false
}

// crossesSlots tells whether the server wants all keys of a command in one slot. Redis says CROSSSLOT; proxies have words of their own.
// NOPERM may repeat a key, whatever that reads like.
func isCrossSlot(err error) bool {
	return hasErrorPrefix(err, "CROSSSLOT") || err != nil && !hasErrorPrefix(err, "NOPERM") && strings.Contains(err.Error(), "same slot")
}

// unsent tells whether go-redis had no connection to send the command on.
func unsent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" || errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted)
}

// lost tells whether a reply was: the server may have carried out the command.
func isReplyLost(err error) bool {
	return !isReply(err) && !unsent(err) && !errors.Is(err, redis.ErrClosed)
}

// isReply tells whether the server has answered, if only with an error.
func isReply(err error) bool {
	if err == nil || err == redis.Nil {
		return true // without the memory that errors.As takes
	}
	var reply redis.Error
	return errors.As(err, &reply)
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}
