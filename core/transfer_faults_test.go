package core_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// packetLoss breaks the connection at one of the requests that name a key.
type packetLoss struct {
	key       string
	countdown atomic.Int32 // the request that brings it to 0 is affected
	isReply   bool         // the server executes that request, and the reply is lost
	meanwhile func()       // runs before the client notices
}

func (l *packetLoss) client(s *redistest.Server) *redis.Client {
	return s.NewClient(func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &breakingConn{Conn: conn, loss: l}, nil
		}
	})
}

type breakingConn struct {
	net.Conn
	loss   *packetLoss
	broken bool
}

func (c *breakingConn) Write(b []byte) (int, error) {
	c.broken = bytes.Contains(b, []byte(c.loss.key)) && c.loss.countdown.Add(-1) == 0
	if c.broken && !c.loss.isReply {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *breakingConn) Read(b []byte) (int, error) {
	if !c.broken {
		return c.Conn.Read(b)
	}
	if c.loss.isReply {
		_, _ = c.Conn.Read(b)
	}
	c.loss.meanwhile()
	return 0, io.EOF
}

// Each of the four requests of a Transfer and a Resume is lost in turn, and then each reply. A rival
// worker resumes either before the client retries, or afterwards.
func TestTransfer_LostPackets(t *testing.T) {
	server := redistest.Start(t)
	rival := newLocks(t, core.Redis(server.Client()))
	release(t, resume(t, rival, transfer(t, acquire(t, rival, "loads the scripts"))))

	for i := range 16 {
		request, isReply, rivalFirst := i%4+1, i&4 != 0, i&8 != 0
		t.Run(fmt.Sprintf("request %d, reply %v, rival first %v", request, isReply, rivalFirst), func(t *testing.T) {
			key, tokens, winners := t.Name(), make(chan string, 1), make(chan *core.Lease, 2)
			try := func(locks *core.Locks, token string) {
				lease, err := locks.Resume(t.Context(), token)
				if err == nil {
					winners <- lease
				} else if !errors.Is(err, core.ErrLost) && !errors.Is(err, core.ErrUnavailable) {
					t.Errorf("Resume returned %v, want a lease, ErrLost or ErrUnavailable", err)
				}
			}
			loss := &packetLoss{key: key, isReply: isReply, meanwhile: func() {
				if rivalFirst && len(tokens) > 0 {
					try(rival, <-tokens)
				}
			}}
			locks := newLocks(t, core.Redis(loss.client(server)))

			lease := acquire(t, locks, key)
			loss.countdown.Store(int32(request))
			token := transfer(t, lease)
			wantKeyHeld(t, rival, key)
			tokens <- token
			try(locks, token)
			try(rival, token)

			// Without the reply to the deciding release, nobody knows who has won.
			want := 1
			if request == 4 && isReply {
				want = 0
			}
			if len(winners) != want || loss.countdown.Load() > 0 {
				t.Fatalf("%d winners, want %d; %d requests were not sent", len(winners), want, loss.countdown.Load())
			}
			if want == 1 {
				release(t, <-winners)
			}
			release(t, acquire(t, rival, key, core.WithWait(10*time.Second)))
		})
	}
}

// failingBackend fails the calls that fails selects, after it has executed them if executes is set.
type failingBackend struct {
	core.Backend
	fails    func(call string, h driver.Hold) bool
	executes bool
	repeated bool // its grants are marked as repeated
}

func (b failingBackend) Acquire(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	fails := b.fails("acquire", h)
	if !fails || b.executes {
		grant, err = b.Backend.Acquire(ctx, h)
	}
	if fails {
		return driver.Grant{}, core.ErrUnavailable
	}
	grant.Repeated = b.repeated
	return grant, err
}

func (b failingBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	fails := b.fails("release", h)
	if !fails || b.executes {
		others, err = b.Backend.Release(ctx, h, after)
	}
	if fails {
		return false, core.ErrUnavailable
	}
	return others, err
}

// Each of the four calls fails for good in turn. The key must not stay locked for the token's TTL.
func TestTransfer_FailedCalls(t *testing.T) {
	for i := range 8 {
		failing, executes := int32(i%4+1), i&4 != 0
		t.Run(fmt.Sprintf("call %d, executed %v", failing, executes), func(t *testing.T) {
			var calls atomic.Int32
			local := core.Local()
			rival := newLocks(t, local)
			locks := newLocks(t, failingBackend{Backend: local, executes: executes,
				fails: func(string, driver.Hold) bool { return calls.Add(1) == 1+failing }})
			lease := acquire(t, locks, "k")

			switch {
			case failing == 1:
				wantTransferErr(t, lease, core.ErrUnavailable)
				must(t, lease.Context().Err())
				release(t, lease)
			case failing == 2:
				release(t, resume(t, rival, transfer(t, lease)))
			default:
				token := transfer(t, lease)
				wantResumeErr(t, locks, token, core.ErrUnavailable)
				if failing == 4 && executes {
					wantResumeErr(t, rival, token, core.ErrLost)
				} else {
					release(t, resume(t, rival, token))
				}
			}
			release(t, acquire(t, rival, "k", core.WithWait(10*time.Second)))
		})
	}
}

// A late copy of the parked hold's Acquire could join the unreleased lease and revive a used token.
func TestTransfer_RepeatedJoinAndFailedRelease(t *testing.T) {
	var calls atomic.Int32
	local := core.Local()
	locks := newLocks(t, failingBackend{Backend: local, repeated: true,
		fails: func(string, driver.Hold) bool { return calls.Add(1) == 3 }})
	lease := acquire(t, locks, "k")
	wantTransferErr(t, lease, core.ErrLost)
	wantErr(t, context.Cause(lease.Context()), core.ErrLost)
	release(t, acquire(t, newLocks(t, local), "k", core.WithWait(10*time.Second)))
}

// transferProcess is a child process that runs TestChildTransfers.
type transferProcess struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	lines *bufio.Scanner
}

func startTransferProcess(t *testing.T, role, addr string) *transferProcess {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestChildTransfers$")
	cmd.Env, cmd.Stderr = append(os.Environ(), "LATCHKIT_TRANSFER="+role+" "+addr), os.Stderr
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return &transferProcess{cmd, stdin, bufio.NewScanner(stdout)}
}

func (p *transferProcess) line() string {
	p.lines.Scan()
	return p.lines.Text()
}

func (p *transferProcess) send(t *testing.T, line string) {
	t.Helper()
	_, err := fmt.Fprintln(p.stdin, line)
	must(t, err)
}

type jobMessage struct {
	Key   string `json:"key"`
	Token string `json:"token"`
	Fence int64  `json:"fence"`
}

// TestChildTransfers is a web process or a worker. It does nothing when run directly.
func TestChildTransfers(t *testing.T) {
	role, addr, isChild := strings.Cut(os.Getenv("LATCHKIT_TRANSFER"), " ")
	if !isChild {
		return
	}
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	defer rdb.Close()
	locks := newChildLocks(t, rdb, 3*time.Second)

	if role == "web" {
		lease := acquire(t, locks, "order:42")
		must(t, json.NewEncoder(os.Stdout).Encode(jobMessage{lease.Key(), transfer(t, lease), lease.Fence()}))
		must(t, locks.Close(t.Context()))
		return
	}

	// A worker gets a message, and then waits for a line before it finishes the job.
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var job jobMessage
		must(t, json.Unmarshal(input.Bytes(), &job))
		how := "resumed"
		lease, err := locks.Resume(t.Context(), job.Token)
		if errors.Is(err, core.ErrLost) {
			how = "acquired"
			lease, err = locks.Acquire(t.Context(), job.Key)
		}
		if errors.Is(err, core.ErrNotAcquired) {
			fmt.Println("busy")
			continue
		}
		must(t, err)

		isDone := rdb.Get(t.Context(), "paid").Val() != ""
		fmt.Printf("%s, done %v, fence greater %v\n", how, isDone, lease.Fence() > job.Fence)
		input.Scan()
		if !isDone {
			must(t, rdb.Incr(t.Context(), "paid").Err())
		}
		release(t, lease)
		fmt.Println("released")
	}
}

// The web process exits. Two workers get its message, and the one that resumes is killed. The
// message is then redelivered until it is handled, and once more.
func TestTransfer_BetweenProcesses(t *testing.T) {
	server := redistest.Start(t)
	workers := []*transferProcess{startTransferProcess(t, "worker", server.Addr()), startTransferProcess(t, "worker", server.Addr())}
	web := startTransferProcess(t, "web", server.Addr())
	message := web.line()
	for web.lines.Scan() { // until it exits
	}
	must(t, web.cmd.Wait())

	workers[0].send(t, message)
	workers[1].send(t, message)
	results := []string{workers[0].line(), workers[1].line()}
	winner := slices.Index(results, "resumed, done false, fence greater true")
	if winner < 0 || results[1-winner] != "busy" {
		t.Fatalf("the workers report %q", results)
	}
	must(t, workers[winner].cmd.Process.Kill())

	survivor := workers[1-winner]
	for _, want := range []string{"acquired, done false, fence greater true", "acquired, done true, fence greater true"} {
		var result string
		eventually(t, 30*time.Second, "the key is free", func() bool {
			survivor.send(t, message)
			result = survivor.line()
			return result != "busy"
		})
		survivor.send(t, "finish")
		if last := survivor.line(); result != want || last != "released" {
			t.Fatalf("the redelivery reports %q and %q, want %q", result, last, want)
		}
	}
	if paid := server.Client().Get(t.Context(), "paid").Val(); paid != "1" {
		t.Errorf("the job ran %q times", paid)
	}
}
