package redlock

import (
	"errors"
	"fmt"
	"slices"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
)

var (
	// ErrForgot means that a node has lost its data and has not been enrolled since.
	ErrForgot = fmt.Errorf("%w: the node has lost its data", driver.ErrInconclusive)

	errUnidentified = fmt.Errorf("%w: %w", driver.ErrUnsent, ErrForgot)
	errNoReply      = errcause.NoReply.Mark(fmt.Errorf("%w: no reply in time", driver.ErrUnavailable))
	errOverloaded   = errcause.BusyConnections.Mark(fmt.Errorf("%w: too many calls to the node are in flight", driver.ErrUnsent))
)

// unreachedError is errUnidentified for a node whose probe failed. Its text is the probe's error.
type unreachedError struct{ error }

func (e unreachedError) Is(target error) bool { return errors.Is(errUnidentified, target) }
func (e unreachedError) Unwrap() error        { return e.error }

func isRefusal(err error) bool     { return errors.Is(err, driver.ErrNotAcquired) }
func isUnavailable(err error) bool { return errors.Is(err, driver.ErrUnavailable) }

// permanentErrors do not go away with a retry.
var permanentErrors = []error{driver.ErrConflict, driver.ErrDenied, driver.ErrClosed, driver.ErrInvalidOption}

// noMajorityError explains a broadcast that found neither a majority nor a holder. If one permanent
// error alone prevents a majority, it returns that error. The result is an outage only if the
// nodes that are known to be down prevent a majority by themselves.
func (b *broadcast) noMajorityError() error {
	var errs nodeErrors
	down := 0
	for i, reply := range b.snapshot() {
		if reply.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", b.nodes[i].Name(), reply.err))
		}
		if n := b.nodes[i]; isUnavailable(reply.err) && (n.isDown() || n.failsProbe(b.nodeTimeout)) {
			down++
		}
	}

	for _, permanent := range permanentErrors {
		same := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return !errors.Is(err, permanent) })
		if b.preventsMajority(len(same)) {
			return same[0]
		}
	}
	if !b.preventsMajority(down) {
		return driver.Inconclusive(errs)
	}
	return errs
}

// nodeErrors is an ErrUnavailable that lists the errors of single nodes. It does not match their
// sentinels, because one node's refusal or quarantine is not the RedLock's.
type nodeErrors []error

func (e nodeErrors) Error() string {
	return fmt.Sprintf("%v: no majority of the nodes: %v", driver.ErrUnavailable, errors.Join(e...))
}

func (e nodeErrors) Is(target error) bool { return target == driver.ErrUnavailable }

// As finds the nodes' network and server errors.
func (e nodeErrors) As(target any) bool {
	switch target.(type) {
	case **driver.NotAcquiredError, **driver.QuarantineError:
		return false
	}
	return errors.As(errors.Join(e...), target)
}
