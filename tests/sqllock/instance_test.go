//go:build unix

package sqllock_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/sqllock"
)

// The test binary runs as an instance of a payment service if this variable holds an instanceConfig.
const instanceVariable = "LATCHKIT_SQLLOCK_INSTANCE"

const instanceTTL = 500 * time.Millisecond

type instanceConfig struct {
	Dialect     sqllock.Dialect
	Driver, DSN string
	Redis       string
	DeadRedis   string // for the routes under /fallback
	Cooldown    time.Duration
}

// The ways in which the service protects a payment. Both have replay and a lock on the order.
const (
	fencedUpdate = "fenced-update" // a token in the order's row, without sqllock
	withSQLLock  = "sqllock"
)

// The faults that a request can ask for in its X-Fault header.
const (
	killAfterCommit   = "kill after commit"
	panicAfterCommit  = "panic after commit"
	pauseBeforeCommit = "pause before commit"
)

func serveIfChild() {
	text, isChild := os.LookupEnv(instanceVariable)
	if !isChild {
		return
	}

	var config instanceConfig
	exitOnError(json.Unmarshal([]byte(text), &config))
	db, err := sql.Open(config.Driver, config.DSN)
	exitOnError(err)
	db.SetMaxIdleConns(10)
	log.SetOutput(io.Discard) // the faults are expected

	mux := http.NewServeMux()
	for prefix, backend := range map[string]core.Backend{
		"/redis":    core.Redis(redis.NewClient(&redis.Options{Addr: config.Redis})),
		"/fallback": fallback.Wrap(core.Redis(redis.NewClient(&redis.Options{Addr: config.DeadRedis, DialerRetries: 1}))),
	} {
		locks, err := core.New(backend, core.WithTTL(instanceTTL), core.WithLogger(slog.New(slog.DiscardHandler)))
		exitOnError(err)
		replay := httplock.By(httplock.Header("Idempotency-Key"), httplock.WithLocker(locks), httplock.WithReplay(time.Hour))
		lockOrder := httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithCooldown(config.Cooldown))
		mux.Handle("POST "+prefix+"/{protection}/{order}", replay(lockOrder(paymentService{db, config.Dialect})))
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	exitOnError(err)
	fmt.Println(listener.Addr())
	go http.Serve(listener, mux)

	io.Copy(io.Discard, os.Stdin) // ends with the parent
	os.Exit(0)
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

type paymentService struct {
	db      *sql.DB
	dialect sqllock.Dialect
}

func (s paymentService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fmt.Println("handling", r.Header.Get("Idempotency-Key"))
	receipt, err := s.pay(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	switch r.Header.Get("X-Fault") {
	case killAfterCommit:
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	case panicAfterCommit:
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(http.StatusCreated)
	io.WriteString(w, receipt)
}

// pay records a charge, and adds 1 to the order's total by reading and then writing it.
func (s paymentService) pay(r *http.Request) (receipt string, err error) {
	// The worst case: the handler has checked its context for the last time.
	ctx := context.WithoutCancel(r.Context())
	lease, _ := core.FromContext(ctx)
	order, protection := r.PathValue("order"), r.PathValue("protection")

	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return "", err
	}
	defer tx.Rollback()

	work := func() (string, error) {
		// A lease of the fallback has no token, so that route does without fencing.
		if lease.Fence() > 0 {
			if err := s.fence(ctx, tx, protection, order, lease); err != nil {
				return "", err
			}
		}

		var total int
		if err := tx.QueryRow(rebind(s.dialect, `SELECT total FROM orders WHERE id = ?`), order).Scan(&total); err != nil {
			return "", err
		}
		receipt := rand.Text()
		_, updateErr := tx.Exec(rebind(s.dialect, `UPDATE orders SET total = ? WHERE id = ?`), total+1, order)
		if updateErr != nil {
			return "", updateErr
		}
		_, err := tx.Exec(rebind(s.dialect, `INSERT INTO charges VALUES (?, ?)`), r.Header.Get("Idempotency-Key"), receipt)
		return receipt, err
	}
	if protection == withSQLLock {
		receipt, err = sqllock.Once(ctx, s.dialect.Tx(tx), sqllock.SubmissionOf(ctx), work)
	} else {
		receipt, err = work()
	}
	if err != nil {
		return "", err
	}

	if r.Header.Get("X-Fault") == pauseBeforeCommit {
		pauseThisProcess()
	}
	return receipt, tx.Commit()
}

func (s paymentService) fence(ctx context.Context, tx *sql.Tx, protection, order string, lease *core.Lease) error {
	if protection == withSQLLock {
		return sqllock.Fence(ctx, s.dialect.Tx(tx), lease)
	}

	result, err := tx.Exec(rebind(s.dialect, `UPDATE orders SET fence = ? WHERE id = ? AND fence <= ?`), lease.Fence(), order, lease.Fence())
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n == 0 {
		return errors.Join(core.ErrLost, err)
	}
	return nil
}

// pauseThisProcess returns after SIGCONT. SIGSTOP alone may let the calling thread run on for a moment.
func pauseThisProcess() {
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	defer signal.Stop(resumed)

	fmt.Println("pausing")
	syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	<-resumed
}

// instance is a child process that runs the service.
type instance struct {
	addr    string
	process *os.Process
	stop    func()

	mu     sync.Mutex
	events map[string]int // how often it has printed each line
}

func startInstance(t *testing.T, config instanceConfig) *instance {
	t.Helper()
	text, err := json.Marshal(config)
	must(t, err)
	program, err := os.Executable()
	must(t, err)

	cmd := exec.Command(program)
	cmd.Env = append(os.Environ(), instanceVariable+"="+string(text))
	_, err = cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	var stderr bytes.Buffer // go-redis and the MySQL driver log the faults there
	cmd.Stderr = &stderr
	must(t, cmd.Start())

	in := &instance{process: cmd.Process, events: map[string]int{}}
	var reader sync.WaitGroup
	in.stop = sync.OnceFunc(func() {
		cmd.Process.Kill()
		reader.Wait()
		cmd.Wait()
		if t.Failed() {
			t.Logf("instance %s logged:\n%s", in.addr, &stderr)
		}
	})
	t.Cleanup(in.stop)

	lines := bufio.NewScanner(stdout)
	if !lines.Scan() {
		t.Fatal("the instance did not start")
	}
	in.addr = lines.Text()
	reader.Go(func() {
		for lines.Scan() {
			in.mu.Lock()
			in.events[lines.Text()]++
			in.mu.Unlock()
		}
	})
	return in
}

func (in *instance) count(event string) int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.events[event]
}

// payment is one submission of a client.
type payment struct {
	key, path string
}

// Without keep-alive the client never repeats a request by itself, and leaves no goroutines.
var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}

// try sends the payment once, and returns the receipt of a 201.
func (p payment) try(to *instance, fault string) (receipt string, replayed bool, err error) {
	r, err := http.NewRequest(http.MethodPost, "http://"+to.addr+p.path, nil)
	if err != nil {
		return "", false, err
	}
	r.Header.Set("Idempotency-Key", p.key)
	r.Header.Set("X-Fault", fault)

	response, err := httpClient.Do(r)
	if err != nil {
		return "", false, err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusCreated {
		return "", false, fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), response.Header.Get("Idempotency-Replayed") != "", err
}

// retry sends the payment until it gets a receipt, each time to the instance that pick returns.
func (p payment) retry(pick func() *instance) (receipt string, err error) {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(25 * time.Millisecond) {
		if receipt, _, err = p.try(pick(), ""); err == nil || time.Now().After(deadline) {
			return receipt, err
		}
	}
}
