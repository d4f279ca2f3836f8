package redisconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
)

// Prefixes of Redis error replies.
const (
	replyAsk            = "ASK"
	replyClusterDown    = "CLUSTERDOWN"
	replyCrossSlot      = "CROSSSLOT"
	replyMaxClients     = "max number of clients"
	replyMoved          = "MOVED"
	replyNoPerm         = "NOPERM"
	replyNoScript       = "NOSCRIPT"
	replyNoUpstream     = "no upstream host" // from Envoy, which has no server to send the command to
	replyProtocolError  = "Protocol error"
	replyReadOnly       = "READONLY"
	replyTryAgain       = "TRYAGAIN"
	replyUnknownCommand = "unknown command"
	replyWrongType      = "WRONGTYPE"
)

var (
	// outageReplies come from a server that grants locks to nobody.
	outageReplies = []string{"LOADING", "NOREPLICAS", "MISCONF", "OOM", "MASTERDOWN", "BUSY", replyClusterDown, replyNoUpstream}
	// refusalReplies mean that nothing was written. A script gets them at its first write or never.
	refusalReplies = append([]string{replyReadOnly, replyTryAgain, replyMaxClients}, outageReplies...)
	deniedReplies  = []string{
		replyNoPerm, "WRONGPASS", "NOAUTH", "unauthenticated", "ACL failure in script", "The user executing the script can't",
	}
)

var (
	// errAbandoned is returned for a call of go-redis that is still running after its deadline.
	errAbandoned = errcause.NoReply.Mark(fmt.Errorf("the Redis client did not return in time: %w", context.DeadlineExceeded))

	errSlotMigrating = serverError(replyTryAgain + " the lock's slot is migrating to another node")
	errFewReplicas   = errcause.FewReplicas.Mark(errors.New("not replicated"))
	// errMasterFailed is returned if the Cluster itself reports the key's master as failed.
	errMasterFailed = errcause.MasterFailed.Mark(errors.New("the key's master has failed"))
)

const (
	hintReplica    = "the client is connected to a replica: check its address, and do not set ReadOnly or ReplicaOnly with Sentinel"
	hintConnFailed = "a new connection failed: " // followed by the error
)

// serverError is an error reply that this package has reworded.
type serverError string

func (e serverError) Error() string { return string(e) }

// RedisError implements [redis.Error].
func (serverError) RedisError() {}

// unsafeClient returns the error for a client or setting with which a guarantee cannot be kept.
func unsafeClient(format string, args ...any) error {
	return fmt.Errorf("%w: %w", driver.ErrInvalidOption, fmt.Errorf(format, args...))
}

// IsNoScript reports whether the server does not know the hash of a script.
func IsNoScript(err error) bool { return hasErrorPrefix(err, replyNoScript) }

// IsForbidden reports whether the server has refused the command itself, because of an ACL or
// because it was renamed.
func IsForbidden(err error) bool { return hasErrorPrefix(err, replyNoPerm, replyUnknownCommand) }

// MayConcernOneKey reports whether err is a reply that a single key of the command may have caused,
// as opposed to the state of the server.
func MayConcernOneKey(err error) bool { return isReply(err) && !hasErrorPrefix(err, refusalReplies...) }

// hasErrorPrefix reports whether err is an error reply that starts with one of prefixes, or the
// error of a script in which a command got such a reply.
func hasErrorPrefix(err error, prefixes ...string) bool {
	if err == nil || err == redis.Nil {
		return false // avoids the allocation of errors.As
	}
	var reply redis.Error
	if !errors.As(err, &reply) {
		return false
	}

	text := strings.TrimPrefix(reply.Error(), "ERR ")
	for _, prefix := range prefixes {
		if strings.HasPrefix(text, prefix) || strings.Contains(text, ": "+prefix) || strings.Contains(text, ": -"+prefix) {
			return true
		}
	}
	return false
}

// isReply reports whether the server has replied, even if with an error.
func isReply(err error) bool {
	if err == nil || err == redis.Nil {
		return true // avoids the allocation of errors.As
	}
	var reply redis.Error
	return errors.As(err, &reply)
}

// IsRedirect reports whether the key's slot is migrating or has moved to another node.
func IsRedirect(err error) bool { return hasErrorPrefix(err, replyTryAgain, replyAsk, replyMoved) }

// IsMigrating reports whether the key's slot is migrating, and has not moved yet.
func IsMigrating(err error) bool { return IsRedirect(err) && !hasErrorPrefix(err, replyMoved) }

// IsCrossSlot reports whether the server requires all keys of a command to be in one slot. Proxies
// have their own wording for that. NOPERM is excluded because it may quote a key.
func IsCrossSlot(err error) bool {
	if err == nil || hasErrorPrefix(err, replyNoPerm) {
		return false
	}
	return hasErrorPrefix(err, replyCrossSlot) || strings.Contains(err.Error(), "same slot")
}

// isNonLocalKey reports whether a script failed halfway, because it touched a key that does not
// exist while the slot is migrating.
func isNonLocalKey(err error) bool {
	return err != nil && strings.Contains(err.Error(), "to access a non local key")
}

// gotNoConnection reports whether go-redis failed before it had a connection.
func gotNoConnection(err error) bool {
	return isPoolBusy(err) || isDialError(err) || errors.Is(err, redis.ErrClosed)
}

func isPoolBusy(err error) bool {
	return errors.Is(err, redis.ErrPoolTimeout) || errors.Is(err, redis.ErrPoolExhausted)
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// isBrokenConn reports whether an open connection was closed or reset.
func isBrokenConn(err error) bool {
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed} {
		if errors.Is(err, closed) {
			return true
		}
	}
	var op *net.OpError
	return errors.As(err, &op) && (op.Op == "read" || op.Op == "write") && !op.Timeout()
}
