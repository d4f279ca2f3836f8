package redisconn

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
)

// cleanError returns err without the arguments of a command, and with its likely cause if go-redis
// hides that.
func cleanError(err error) error {
	// Redis quotes the arguments of an unknown command, which include keys and secrets.
	if text, _, found := strings.Cut(err.Error(), ", with args beginning with"); found {
		err = serverError(text)
	}
	return explainSentinelError(err)
}

// explainSentinelError adds the likely cause to err if go-redis calls sentinels unreachable that have
// replied. It goes by the text, because go-redis 9.17 does not wrap their replies.
func explainSentinelError(err error) error {
	_, replies, found := strings.Cut(err.Error(), "all sentinels specified in configuration are unreachable")
	switch {
	case found && strings.Contains(replies, redis.Nil.Error()):
		return fmt.Errorf("%w (a sentinel knows no master of this name: check MasterName)", err)
	case found && (strings.Contains(replies, "NOAUTH") || strings.Contains(replies, "WRONGPASS")):
		return fmt.Errorf("%w (check SentinelUsername and SentinelPassword)", err)
	}
	return err
}

// clientTraits are the facts about a client that decide what some replies mean.
type clientTraits struct {
	isOneServer  bool // it is known to be a client of one server or a Sentinel set
	rewritesKeys bool
}

// permanentError returns err wrapped in an error of package driver if waiting would not help, and
// otherwise nil. These errors never engage a fallback.
func permanentError(err error, client clientTraits) error {
	switch {
	case errors.Is(err, driver.ErrInvalidOption): // this package has refused the client
		return err
	case errors.Is(err, redis.ErrClosed):
		return fmt.Errorf("%w: the Redis client is closed: %w", driver.ErrClosed, err)
	case hasErrorPrefix(err, deniedReplies...):
		return fmt.Errorf("%w: %w", driver.ErrDenied, err)
	case hasErrorPrefix(err, replyWrongType): // something else is stored at the key
		return fmt.Errorf("%w: %w", driver.ErrConflict, err)
	case hasErrorPrefix(err, replyMoved, replyAsk) && client.isOneServer:
		// Such a client never follows the redirection.
		return unsafeClient("the server is part of a Cluster: use redis.NewClusterClient: %w", err)
	case IsCrossSlot(err) && client.rewritesKeys:
		// The caller has put all keys into one slot by now, so the hook must have separated them.
		return unsafeClient("a hook of the Redis client moves the keys of a lock into different slots: "+
			"use a client without that hook, and WithPrefix: %w", err)
	}
	return nil
}

// failure is what is known about a request that has failed for a reason that may pass.
type failure struct {
	err    error
	unsent bool   // it has had no effect, and cannot have one later
	outage bool   // there is evidence that the key's server is down
	hint   string // what the user should check; may be empty
}

// driverError returns the failure as [driver.ErrUnavailable], or one of its refinements.
func (f failure) driverError() error {
	err := f.err
	if isPoolBusy(err) || errors.Is(err, errTooManyReplicaWaits) {
		err = errcause.BusyConnections.Mark(err)
	}
	if repeatsErr := f.hint == hintConnFailed+err.Error(); f.hint != "" && !repeatsErr {
		err = fmt.Errorf("%w (%s)", err, f.hint)
	}

	sentinel := driver.ErrUnavailable
	if f.unsent {
		sentinel = driver.ErrUnsent
	}
	if err = fmt.Errorf("%w: %w", sentinel, err); f.outage {
		return err
	}
	return driver.Inconclusive(err)
}
