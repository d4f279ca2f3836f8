package otellock

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/errcause"
)

// errorTypes maps errors to the values of error.type. The first match wins, so the more specific
// come first: an ErrLost may wrap the ErrUnavailable that caused it.
var errorTypes = []struct {
	err  error
	name string
}{
	{core.ErrLost, "lost"},
	{core.ErrUnavailable, "unavailable"},
	{core.ErrDenied, "denied"},
	{core.ErrConflict, "conflict"},
	{core.ErrClosed, "closed"},
	{core.ErrTooManyWaiters, "too_many_waiters"},
	{core.ErrInvalidKey, "invalid_key"},
	{core.ErrInvalidOption, "invalid_option"},
	{core.ErrNoLocker, "no_locker"},
	{core.ErrNotHeld, "not_held"},
	{core.ErrReleased, "released"},
	{core.ErrMaxHold, "max_hold"},
	{core.ErrNotAcquired, "not_acquired"},
}

// classifyError returns the error.type of err and a description. It does not use the text of err,
// which may quote the key, or the owner token if a server echoes the arguments of a command.
func classifyError(err error) (errorType, description string) {
	errorType, description = other, "latchkit: unknown error"
	for _, f := range errorTypes {
		if errors.Is(err, f.err) {
			errorType, description = f.name, f.err.Error()
			break
		}
	}

	if c := describeCause(err); c != "" {
		description += ": " + c
	}
	return errorType, description
}

// describeCause names the underlying error in words that cannot contain a key or an owner token. It
// returns "" for an unknown cause.
func describeCause(err error) string {
	var reply interface{ RedisError() }
	var sqlError interface{ SQLState() string } // as in pgx and lib/pq
	var errno syscall.Errno
	var network net.Error
	marked := errcause.Of(err)

	// An error may have several causes, such as one for each node of a RedLock. What a server or the
	// operating system has reported says more than a missing reply, so it comes first.
	switch {
	case errors.As(err, &reply):
		return redisErrorCode(reply.(error).Error())
	case errors.As(err, &sqlError):
		return describeSQLState(sqlError.SQLState())
	case errors.As(err, new(*core.QuarantineError)):
		return "nodes quarantined"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, new(*net.DNSError)):
		return "DNS lookup failed"
	case marked != "":
		return string(marked)
	case errors.As(err, &network) && network.Timeout():
		return "timeout"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return "connection closed"
	}
	return ""
}

const upperCase = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

// describeSQLState returns words such as "SQLSTATE 42P01", or "" if code is not a SQLSTATE.
func describeSQLState(code string) string {
	if len(code) != 5 || strings.Trim(code, upperCase+"0123456789") != "" {
		return ""
	}
	return "SQLSTATE " + code
}

// redisErrorCode returns the first word of an error reply, such as CLUSTERDOWN, or "" if that is
// not a code.
func redisErrorCode(reply string) string {
	word, _, _ := strings.Cut(reply, " ")
	if len(word) > 32 || strings.Trim(word, upperCase) != "" {
		return ""
	}
	return word
}
