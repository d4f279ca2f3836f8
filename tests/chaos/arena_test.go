package chaos

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// patience is how long anything may take that has to happen: far longer than it does, for the machine may be busy with other tests.
const patience = 90 * time.Second

// arena is where one row takes place: servers, and workers who use locks on them.
type arena struct {
	testing.TB
	rng     *rand.Rand
	servers []*redistest.Server
	proxy   *redistest.Proxy // in front of the first; nil: there is none
	cluster *redistest.Cluster
	sets    *redistest.SentinelSet
	admin   *redis.Conn // to the first server, opened before the fault
	disk    string      // of smallDisk

	order   order
	began   time.Time
	workers []*worker
	victims holds
	witness *recorder // of victims
}

// newArena starts servers and workers, and waits until work is under way.
func newArena(t testing.TB, seed uint64, servers setup) *arena {
	t.Helper()
	a := &arena{TB: t, began: time.Now(), rng: rand.New(rand.NewPCG(seed, 0)), order: order{TTL: ttl, Tasks: allKinds}}
	a.witness = &recorder{process: "victim", out: &a.victims}
	servers(a)
	a.startWorkers(2)
	a.awaitWork()
	a.connect()
	return a
}

// connect opens a connection to the first server, for what is done to it from within.
func (a *arena) connect() {
	a.admin = a.client(a.servers[0]).Conn()
	a.must("PING")
	a.Cleanup(func() { a.admin.Close() })
}

// client returns one that is patient.
func (a *arena) client(s *redistest.Server) *redis.Client {
	return s.NewClient(func(o *redis.Options) { o.DialTimeout, o.ReadTimeout, o.WriteTimeout = patience, patience, patience })
}

// must has the first server do something.
func (a *arena) must(args ...any) {
	a.Helper()
	if err := a.admin.Process(a.Context(), redis.NewCmd(a.Context(), args...)); err != nil {
		a.Fatalf("%v: %v", args, err)
	}
}

// awaitWork waits until every worker has finished a few holds more, and returns how long that took.
func (a *arena) awaitWork() time.Duration {
	a.Helper()
	began := time.Now()
	for _, w := range a.workers {
		want := w.count(over) + 4
		a.await(w.Process+" gets on", func() bool { return w.count(over) >= want })
	}
	return time.Since(began)
}

func over(h *hold) bool { return h.Over }

// await polls until met, and ends the row when that does not come.
func (a *arena) await(what string, met func() bool) {
	a.Helper()
	for began := time.Now(); !met(); time.Sleep(5 * time.Millisecond) {
		for _, w := range a.workers {
			select {
			case <-w.done:
				a.Fatalf("%s has ended: %v\n%s", w.Process, w.cmd.ProcessState, w.said.String())
			default:
			}
		}
		if time.Since(began) > patience {
			text := fmt.Sprintf("not within %v: %s", patience, what)
			for _, w := range a.workers {
				text += "\n" + w.latest()
			}
			a.Fatal(text)
		}
	}
}

// last lets a fault last for half a TTL to two.
func (a *arena) last() { time.Sleep(ttl/2 + time.Duration(a.rng.Int64N(int64(3*ttl/2)))) }

// holds are what a process has told of its holds, a line of JSON each time. It is an io.Writer.
type holds struct {
	mu   sync.Mutex
	byID map[int64]*hold
}

func (hs *holds) Write(line []byte) (int, error) {
	h := &hold{}
	if err := json.Unmarshal(line, h); err != nil {
		return 0, err
	}
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.byID == nil {
		hs.byID = map[int64]*hold{}
	}
	hs.byID[h.ID] = h
	return len(line), nil
}

// count is how many such holds there are.
func (hs *holds) count(such func(*hold) bool) (n int) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	for _, h := range hs.byID {
		if such(h) {
			n++
		}
	}
	return n
}

// latest says what became of the last hold that was asked for.
func (hs *holds) latest() string {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	last := &hold{}
	for _, h := range hs.byID {
		if h.ID > last.ID {
			last = h
		}
	}
	return fmt.Sprintf("%v: %s", last, last.Refused)
}

// worker is a process that runs order.
type worker struct {
	order
	holds
	cmd  *exec.Cmd
	in   io.WriteCloser
	said bytes.Buffer // on standard error; to be read when it is done
	done chan struct{}
}

func (a *arena) startWorkers(n int) {
	a.Helper()
	for i := range n {
		o := a.order
		o.Process, o.Seed = fmt.Sprint("worker ", i+1), a.rng.Uint64()
		w := &worker{order: o, done: make(chan struct{})}
		if err := w.start(); err != nil {
			a.Fatal(err)
		}
		a.workers = append(a.workers, w)
		a.Cleanup(func() {
			w.cmd.Process.Kill()
			<-w.done
		})
	}
}

func (w *worker) start() error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	w.cmd = exec.Command(exe)
	w.cmd.Env = append(os.Environ(), workerEnv+"=1", "GORACE=halt_on_error=1")
	w.cmd.Stderr = &w.said
	w.cmd.SysProcAttr = tied()
	out, err := w.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if w.in, err = w.cmd.StdinPipe(); err != nil {
		return err
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // Linux takes the end of the thread that started a process for the end of its parent
		defer runtime.UnlockOSThread()
		err := w.cmd.Start()
		if started <- err; err != nil {
			return
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			_, _ = w.Write(lines.Bytes())
		}
		_ = w.cmd.Wait()
		close(w.done)
	}()
	if err := <-started; err != nil {
		return err
	}
	text, _ := json.Marshal(w.order)
	_, err = w.in.Write(append(text, '\n'))
	return err
}

// stopWorkers lets the workers come to an end. One that does not is made to say where it hangs.
func (a *arena) stopWorkers() {
	a.Helper()
	for _, w := range a.workers {
		w.in.Close()
	}
	for _, w := range a.workers {
		select {
		case <-w.done:
		case <-time.After(patience):
			_ = w.cmd.Process.Signal(syscall.SIGQUIT)
			<-w.done
		}
		if !w.cmd.ProcessState.Success() {
			a.Errorf("%s: %v\n%s", w.Process, w.cmd.ProcessState, w.said.String())
		}
	}
}
