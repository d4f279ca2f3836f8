package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

const failingMessage = "a node of the RedLock keeps failing"

// faultyNode is a node whose probes can fail or be late.
type faultyNode struct {
	*node
	fault atomic.Pointer[probeFault]
}

type probeFault struct {
	delay time.Duration
	err   error
}

var (
	probeRefused = &probeFault{err: fmt.Errorf("%w: connection refused", driver.ErrUnsent)}
	probeHangs   = &probeFault{delay: driver.TripLimit, err: fmt.Errorf("%w: i/o timeout", driver.ErrUnavailable)}
	probeDenied  = &probeFault{err: fmt.Errorf("%w: WRONGPASS", driver.ErrDenied)}
)

func (n *faultyNode) Recall(ctx context.Context) (Memory, error) {
	if fault := n.fault.Load(); fault != nil {
		time.Sleep(fault.delay)
		if fault.err != nil {
			return Memory{}, fault.err
		}
	}
	return n.node.Recall(ctx)
}

// watchedRedLock is a RedLock on a fake clock, with its log.
type watchedRedLock struct {
	*RedLock
	t      *testing.T
	faulty []*faultyNode
	log    *logtest.Buffer
}

// watchLog runs test on three nodes.
func watchLog(t *testing.T, test func(w *watchedRedLock), opts ...Option) {
	watchLogOf(t, 3, test, opts...)
}

func watchLogOf(t *testing.T, size int, test func(w *watchedRedLock), opts ...Option) {
	synctest.Test(t, func(t *testing.T) {
		w := &watchedRedLock{t: t, faulty: make([]*faultyNode, size), log: logtest.Capture(t)}
		var nodes []Node
		for i := range w.faulty {
			w.faulty[i] = &faultyNode{node: newNode(i)}
			nodes = append(nodes, w.faulty[i])
		}
		w.RedLock = newEnrolled(t, nodes, opts...)

		test(w)
		time.Sleep(10 * time.Second) // let the background work finish
	})
}

// use takes a lock in each interval until d has passed.
func (w *watchedRedLock) use(d, interval time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(interval) {
		h := hold("k")
		if _, err := w.Acquire(w.t.Context(), h); err != nil {
			w.t.Fatal(err)
		}
		_, _ = w.Release(w.t.Context(), h, driver.After{})
	}
}

func (w *watchedRedLock) wantLines(when string, want int) {
	w.t.Helper()
	synctest.Wait()
	if got := strings.Count(w.log.String(), failingMessage); got != want {
		w.t.Errorf("%s the log has %d lines, want %d:\n%s", when, got, want, w.log)
	}
}

func TestFailingNode_IsLogged(t *testing.T) {
	for cause, fault := range map[string]*probeFault{"connection refused": probeRefused, "no reply in time": probeHangs, "WRONGPASS": probeDenied} {
		for _, interval := range []time.Duration{time.Second, 12 * time.Second, 45 * time.Second} {
			t.Run(fmt.Sprint(cause, ", a lock every ", interval), func(t *testing.T) {
				watchLog(t, func(w *watchedRedLock) {
					w.use(time.Minute, interval)
					w.faulty[1].fault.Store(fault)

					w.use(55*time.Second, interval)
					w.wantLines("within a minute", 0)
					w.use(45*time.Second, interval)
					w.wantLines("within two minutes", 1)
					if text := w.log.String(); !strings.Contains(text, "node=node1 for=1m") || !strings.Contains(text, cause) {
						w.t.Errorf("the log is %q, want node1, the time and %q", text, cause)
					}
				})
			})
		}
	}
}

func TestFailingNode_TwoOfFiveAreLogged(t *testing.T) {
	watchLogOf(t, 5, func(w *watchedRedLock) {
		w.faulty[1].fault.Store(probeRefused)
		w.faulty[3].fault.Store(probeHangs)
		w.use(2*time.Minute, time.Second)

		w.wantLines("after two minutes", 2)
		if text := w.log.String(); !strings.Contains(text, "node=node1 ") || !strings.Contains(text, "node=node3 ") {
			w.t.Errorf("the log is %q, want node1 and node3", text)
		}
	})
}

func TestFailingNode_IsLoggedHourlyUntilItReplies(t *testing.T) {
	watchLog(t, func(w *watchedRedLock) {
		const interval = 30 * time.Second
		w.faulty[0].fault.Store(probeRefused)
		w.use(time.Hour, interval)
		w.wantLines("after an hour", 1)
		w.use(3*time.Minute, interval)
		w.wantLines("three minutes later", 2)

		w.faulty[0].fault.Store(nil)
		w.use(time.Minute, interval)
		w.faulty[0].fault.Store(probeRefused)
		w.use(time.Minute, interval)
		w.wantLines("at the start of another failure", 2)
		w.use(time.Minute, interval)
		w.wantLines("a minute later", 3)

		w.faulty[0].fault.Store(nil)
		w.use(2*time.Hour, interval)
		w.wantLines("after its recovery", 3)
	})
}

func TestFailingNode_HealthyWorkIsSilent(t *testing.T) {
	for name, run := range map[string]func(w *watchedRedLock){
		"restarts and their quarantines": func(w *watchedRedLock) {
			for range 3 {
				w.faulty[0].fault.Store(probeRefused)
				w.use(30*time.Second, time.Second)
				w.faulty[0].loseData()
				w.faulty[0].fault.Store(nil)
				w.use(2*time.Minute, time.Second)
			}
		},
		"a quiet process meets two restarts": func(w *watchedRedLock) {
			w.faulty[0].fault.Store(probeRefused)
			w.faulty[1].loseData() // a probe that finds an empty node reads all nodes three times
			for range 2 {
				<-w.startProbe(0).done
				time.Sleep(time.Hour)
				w.faulty[1].loseData()
			}
		},
		"a slow node": func(w *watchedRedLock) {
			w.faulty[0].fault.Store(&probeFault{delay: 1500 * time.Millisecond})
			w.use(5*time.Minute, time.Second)
		},
		"no majority, which the callers see": func(w *watchedRedLock) {
			w.faulty[0].fault.Store(probeRefused)
			w.faulty[1].fault.Store(probeRefused)
			for range 60 {
				<-w.startProbe(0).done
				time.Sleep(probeInterval)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			watchLog(t, func(w *watchedRedLock) {
				run(w)
				w.wantLines("at the end", 0)
			}, WithNodeTimeout(50*time.Millisecond), WithMaxTTL(90*time.Second))
		})
	}
}

// The test moves the start of the failure back by a minute. tests/outage waits for that minute.
func TestFailingNode_OnRedis(t *testing.T) {
	t.Parallel()
	const password = "old-secret"
	for cause, fail := range map[string]func(*testing.T, *redistest.Server){
		"connection refused": func(_ *testing.T, s *redistest.Server) { s.Kill() },
		"no reply":           func(t *testing.T, s *redistest.Server) { s.Pause(); t.Cleanup(s.Resume) },
		"WRONGPASS":          func(_ *testing.T, s *redistest.Server) { s.SetUser("shop", "resetpass", ">new-secret") },
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			servers := redistest.StartN(t, 3)
			var nodes []redis.UniversalClient
			for _, s := range servers {
				s.SetUser("shop", "on", ">"+password, "~*", "+@all")
				nodes = append(nodes, s.NewClient(func(o *redis.Options) { o.Username, o.Password, o.DialerRetries = "shop", password, 1 }))
			}
			fail(t, servers[2])

			var log logtest.Buffer
			r := New(Redis(nodes), WithNodeTimeout(100*time.Millisecond))
			r.guard.Logger = slog.New(slog.NewTextHandler(&log, nil))
			t.Cleanup(func() { _ = r.Close() })

			// On a busy machine a probe may time out instead, so every probe gets a line.
			want := regexp.MustCompile(regexp.QuoteMeta(failingMessage+`" node=`+servers[2].Addr()) + ` .*` + cause)
			testwait.Until(t, "a line that matches "+want.String(), func() bool {
				<-r.startProbe(0).done
				streak := &r.nodes[2].streak
				streak.since, streak.logged = time.Now().Add(-minFailingTime), time.Time{}
				return want.MatchString(log.String())
			})
			if text := log.String(); strings.Contains(text, "secret") {
				t.Errorf("the log is %q, want no password", text)
			}
		})
	}
}
