package pglock

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// These tests check the rules of connect on a simulated clock. The failovers with real drivers are
// in tests/pglock.

// dialer is a driver whose connections do nothing but open.
type dialer struct {
	// outcome returns how long a dial that begins at the given age takes, and how it ends.
	outcome func(age time.Duration) (time.Duration, error)
	began   time.Time
	dials   atomic.Int64
}

var (
	errDialTimeout = &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
	errDialRefused = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
)

func (d *dialer) Driver() sqldriver.Driver                          { return d }
func (d *dialer) OpenConnector(string) (sqldriver.Connector, error) { return d, nil }
func (d *dialer) Open(string) (sqldriver.Conn, error)               { return nil, errors.ErrUnsupported }

func (d *dialer) Connect(ctx context.Context) (sqldriver.Conn, error) {
	d.dials.Add(1)
	takes, err := d.outcome(time.Since(d.began))
	select {
	case <-time.After(takes):
		return idleConn{}, err
	case <-ctx.Done():
		return nil, errDialTimeout
	}
}

type idleConn struct{ sqldriver.Conn }

func (idleConn) Close() error { return nil }

var dialerCount atomic.Int64

func (d *dialer) openPool(t *testing.T, settings string) *pool {
	t.Helper()
	name := fmt.Sprint("dialer", dialerCount.Add(1))
	sql.Register(name, d)
	p, err := openPool(source{name, settings})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.close)

	d.began = time.Now()
	return p
}

// connectAll lets all workers connect at once, and returns their outcomes in the order of time.
func connectAll(t *testing.T, d *dialer) []string {
	p := d.openPool(t, "connect_timeout=30")
	ended := make(chan string)
	for range maxConnections {
		go func() {
			conn, err := p.connect(t.Context())
			outcome := fmt.Sprint(err)
			if driver.IsOutage(err) {
				outcome = "outage"
			} else if err == nil {
				outcome = "connected"
				t.Cleanup(func() { conn.Close() })
			}
			ended <- fmt.Sprint(outcome, " after ", time.Since(d.began))
		}()
	}

	outcomes := make([]string, maxConnections)
	for i := range outcomes {
		outcomes[i] = <-ended
	}
	return outcomes
}

func TestConnect_AllWorkers(t *testing.T) {
	for name, c := range map[string]struct {
		outcome     func(age time.Duration) (time.Duration, error)
		first, rest string // the outcome of four workers each
	}{
		"dials hang for 3 s, and then new ones work": {
			func(age time.Duration) (time.Duration, error) {
				if age < 3*time.Second {
					return 30 * time.Second, errDialTimeout
				}
				return 0, nil
			},
			"connected after 3.6s", "connected after 30s",
		},
		"the first of two hosts is dead": {
			func(time.Duration) (time.Duration, error) { return 30*time.Second + time.Millisecond, nil },
			"connected after 30.001s", "connected after 1m0.601s",
		},
		"every connection takes 2.5 s": {
			func(time.Duration) (time.Duration, error) { return 2500 * time.Millisecond, nil },
			"connected after 2.5s", "connected after 6.1s",
		},
		"the host is dead": {
			func(time.Duration) (time.Duration, error) { return 30 * time.Second, errDialTimeout },
			"outage after 30s", "outage after 1m0.6s",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				want := append(slices.Repeat([]string{c.first}, 4), slices.Repeat([]string{c.rest}, 4)...)
				if got := connectAll(t, &dialer{outcome: c.outcome}); !slices.Equal(got, want) {
					t.Errorf("the workers ended as\n%q, want\n%q", got, want)
				}
			})
		})
	}
}

func TestConnect_FastFailureIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dialer{outcome: func(time.Duration) (time.Duration, error) { return time.Millisecond, errDialRefused }}
		got, want := connectAll(t, d), slices.Repeat([]string{"outage after 1ms"}, maxConnections)
		if dials := d.dials.Load(); !slices.Equal(got, want) || dials != maxConnections {
			t.Errorf("after %d dials the workers ended as\n%q, want one dial each and\n%q", dials, got, want)
		}
	})
}

func TestConnect_OutdatedDialIsNoOutage(t *testing.T) {
	for settings, hangs := range map[string]time.Duration{"": time.Hour, "connect_timeout=1": time.Second, "connect_timeout=10": 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			d := &dialer{outcome: func(age time.Duration) (time.Duration, error) {
				if age == 0 {
					return hangs, errDialTimeout
				}
				return 0, nil
			}}
			p := d.openPool(t, settings)
			time.AfterFunc(time.Millisecond, func() {
				if conn, err := p.connect(t.Context()); err == nil {
					conn.Close()
				}
			})

			conn, err := p.connect(t.Context())
			if err == nil {
				conn.Close()
			} else if driver.IsOutage(err) {
				t.Errorf("with %q the first worker got the outage %v, want none after the second has connected", settings, err)
			}
		})
	}
}
