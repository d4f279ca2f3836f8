package pglock

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
)

// SQLSTATE codes.
const (
	readOnlyTransaction   = "25006"
	invalidAuthorization  = "28000"
	invalidPassword       = "28P01"
	serializationFailure  = "40001"
	insufficientPrivilege = "42501"
	undefinedTable        = "42P01"
	cannotConnectNow      = "57P03" // the server is starting, recovering or shutting down
)

var (
	errBusy = errcause.BusyConnections.Mark(driver.Inconclusive(fmt.Errorf("%w: the connections to PostgreSQL were busy for %v",
		driver.ErrUnsent, queueTimeout)))
	errNoConnection = errcause.NoReply.Mark(driver.Inconclusive(fmt.Errorf("%w: no connection to PostgreSQL within %v",
		driver.ErrUnsent, callTimeout)))
	errNoReply = errcause.NoReply.Mark(fmt.Errorf("%w: no reply from PostgreSQL within %v", driver.ErrInconclusive, replyTimeout))

	errWrongStatement = errors.New("the reply belongs to another statement; behind a pooler, add binary_parameters=yes for lib/pq")
)

// sqlState returns the code of an error that the server sent, or "". The errors of pgx and lib/pq
// have the method.
func sqlState(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}

// classifyConnectError says what a failure to connect means. Only evidence that the server is down
// is an outage, because a fallback would otherwise ignore the locks of other processes.
func classifyConnectError(err error) error {
	switch state := sqlState(err); {
	case state == invalidAuthorization, state == invalidPassword, state == insufficientPrivilege:
		return fmt.Errorf("%w: %w", driver.ErrDenied, err)
	case state == cannotConnectNow, state == "" && isFailedDial(err):
		return fmt.Errorf("%w: %w", driver.ErrUnsent, err)
	}
	return driver.Inconclusive(fmt.Errorf("%w: %w", driver.ErrUnsent, withoutURL(err)))
}

// isFailedDial reports whether the server could not be reached at all.
func isFailedDial(err error) bool {
	if outOfSockets := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE); outOfSockets {
		return false
	}

	// pgx joins the errors of its attempts, such as one with TLS and one without. If one reached a slow
	// server and used up the time, the later ones fail while they dial, so all must have failed that way.
	var attempts interface{ Unwrap() []error }
	if errors.As(err, &attempts) {
		return !slices.ContainsFunc(attempts.Unwrap(), func(attempt error) bool { return !isFailedDial(attempt) })
	}

	// pgx resolves names itself, and keeps only the text of a dial that has timed out.
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" ||
		errors.As(err, new(*net.DNSError)) ||
		strings.Contains(err.Error(), "dial error: timeout")
}

// withoutURL replaces the error of a malformed URL, because lib/pq's contains the password.
func withoutURL(err error) error {
	if errors.As(err, new(*url.Error)) {
		return errors.New("the connection string is not a valid URL; percent-encode special characters in the password")
	}
	return err
}

// classifyStatementError says what the failure of a statement means. None is an outage: if the
// server is down, the next dial shows it.
func classifyStatementError(err error) error {
	switch sqlState(err) {
	case insufficientPrivilege:
		return fmt.Errorf("%w: %w", driver.ErrDenied, err)
	case undefinedTable:
		return fmt.Errorf("%w: the table latchkit_locks is missing or not on the search path; run pglock.Schema(): %w",
			driver.ErrInvalidOption, err)
	case readOnlyTransaction:
		return driver.Inconclusive(fmt.Errorf("%w: the server is read-only; connect to the primary: %w", driver.ErrUnsent, err))
	}
	return fmt.Errorf("%w: %w", driver.ErrInconclusive, err)
}
