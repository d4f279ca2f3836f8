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

// waitTimeout bounds every wait. It is generous, because the machine may be busy with other tests.
const waitTimeout = 90 * time.Second

// arena is the servers and the workers of one scenario.
type arena struct {
	testing.TB
	rng     *rand.Rand
	servers []*redistest.Server
	proxy   *redistest.Proxy // in front of the first server, or nil
	cluster *redistest.Cluster
	sets    *redistest.SentinelSet
	admin   *redis.Conn // to the first server, opened before the fault
	disk    string      // of smallDisk

	workerConfig   workerConfig
	start          time.Time
	workers        []*worker
	victims        holds
	victimRecorder *recorder // of victims
}

// newArena starts servers and workers, and waits until the workers make progress.
func newArena(t testing.TB, seed uint64, servers setup) *arena {
	t.Helper()
	a := &arena{TB: t, start: time.Now(), rng: rand.New(rand.NewPCG(seed, 0)), workerConfig: workerConfig{TTL: ttl, Tasks: everyMode}}
	a.victimRecorder = &recorder{process: "victim", out: &a.victims}
	servers(a)
	a.startWorkers(2)
	a.awaitWork()
	a.connect()
	return a
}

// connect opens the admin connection to the first server.
func (a *arena) connect() {
	a.admin = a.client(a.servers[0]).Conn()
	a.mustRun("PING")
	a.Cleanup(func() { a.admin.Close() })
}

// client returns a client with long timeouts.
func (a *arena) client(s *redistest.Server) *redis.Client {
	return s.NewClient(func(o *redis.Options) {
		o.DialTimeout, o.ReadTimeout, o.WriteTimeout = waitTimeout, waitTimeout, waitTimeout
	})
}

// mustRun runs a command on the first server.
func (a *arena) mustRun(args ...any) {
	a.Helper()
	if err := a.admin.Process(a.Context(), redis.NewCmd(a.Context(), args...)); err != nil {
		a.Fatalf("running %v: %v", args, err)
	}
}

// awaitWork waits until every worker has finished a few more holds, and returns how long that took.
func (a *arena) awaitWork() time.Duration {
	a.Helper()
	start := time.Now()
	for _, w := range a.workers {
		want := w.count(isFinished) + 4
		a.await(w.Process+" makes progress", func() bool { return w.count(isFinished) >= want })
	}
	return time.Since(start)
}

func isFinished(h *hold) bool { return h.Finished }

// await polls until done returns true. It fails the test if a worker exits or the time is up.
func (a *arena) await(what string, done func() bool) {
	a.Helper()
	for start := time.Now(); !done(); time.Sleep(5 * time.Millisecond) {
		for _, w := range a.workers {
			select {
			case <-w.done:
				a.Fatalf("%s has ended: %v\n%s", w.Process, w.cmd.ProcessState, w.stderr.String())
			default:
			}
		}
		if time.Since(start) > waitTimeout {
			text := fmt.Sprintf("not within %v: %s", waitTimeout, what)
			for _, w := range a.workers {
				text += "\n" + w.latest()
			}
			a.Fatal(text)
		}
	}
}

// letFaultLast sleeps for between half a TTL and two TTLs.
func (a *arena) letFaultLast() { time.Sleep(ttl/2 + time.Duration(a.rng.Int64N(int64(3*ttl/2)))) }

// holds collects the holds that a process reports. Each Write is one line of JSON.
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

// count returns the number of matching holds.
func (hs *holds) count(matches func(*hold) bool) (n int) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	for _, h := range hs.byID {
		if matches(h) {
			n++
		}
	}
	return n
}

// latest describes the most recent hold.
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

// worker is a process that runs a workerConfig.
type worker struct {
	workerConfig
	holds
	cmd    *exec.Cmd
	in     io.WriteCloser
	stderr bytes.Buffer // readable once done is closed
	done   chan struct{}
}

func (a *arena) startWorkers(n int) {
	a.Helper()
	asyncParity := a.rng.IntN(2) // every other worker releases asynchronously
	for i := range n {
		o := a.workerConfig
		o.Process, o.Seed = fmt.Sprint("worker ", i+1), a.rng.Uint64()
		o.AsyncRelease = i%2 == asyncParity
		w := &worker{workerConfig: o, done: make(chan struct{})}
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
	w.cmd.Stderr = &w.stderr
	w.cmd.SysProcAttr = killWithParent()
	out, err := w.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if w.in, err = w.cmd.StdinPipe(); err != nil {
		return err
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // Linux sends Pdeathsig when the starting thread exits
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
	text, _ := json.Marshal(w.workerConfig)
	_, err = w.in.Write(append(text, '\n'))
	return err
}

// stopWorkers lets the workers exit. One that hangs is made to print its stacks.
func (a *arena) stopWorkers() {
	a.Helper()
	for _, w := range a.workers {
		w.in.Close()
	}
	for _, w := range a.workers {
		select {
		case <-w.done:
		case <-time.After(waitTimeout):
			_ = w.cmd.Process.Signal(syscall.SIGQUIT)
			<-w.done
		}
		if !w.cmd.ProcessState.Success() {
			a.Errorf("the worker %s ended with %v, want success:\n%s", w.Process, w.cmd.ProcessState, w.stderr.String())
		}
	}
}
