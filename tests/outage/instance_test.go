//go:build unix

package outage_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// With these variables set, the test binary is an instance of a shop instead.
const (
	redisAddrEnv = "LATCHKIT_INSTANCE_REDIS"
	certFileEnv  = "LATCHKIT_INSTANCE_CERT"
	keyFileEnv   = "LATCHKIT_INSTANCE_KEY"
)

// reportTime is how long a request for a report computes.
const reportTime = 50 * time.Millisecond

// instance is a shop with a fallback in a child process, which a test can throttle and keep busy.
type instance struct {
	process *os.Process
	url     string
	client  *http.Client

	mu      sync.Mutex
	changes []stateChange
}

// stateChange is the moment at which the test learned that the breaker had opened or closed.
type stateChange struct {
	at     time.Time
	isOpen bool
}

// startInstance starts an instance on two cores. cert is nil for a Redis without TLS.
func startInstance(t *testing.T, redisAddr string, cert *redistest.Certificate) *instance {
	t.Helper()
	executable, err := os.Executable()
	must(t, err)

	cmd := exec.CommandContext(t.Context(), executable)
	cmd.Env = append(cmd.Environ(), "GOMAXPROCS=2", redisAddrEnv+"="+redisAddr)
	if cert != nil {
		certFile, keyFile := cert.Files()
		cmd.Env = append(cmd.Env, certFileEnv+"="+certFile, keyFileEnv+"="+keyFile)
	}
	cmd.Stderr = os.Stderr
	_, err = cmd.StdinPipe() // the instance exits when it is closed, even if this process is killed
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })

	lines := bufio.NewScanner(stdout)
	if !lines.Scan() {
		t.Fatalf("the instance did not print its URL: %v", lines.Err())
	}
	in := &instance{process: cmd.Process, url: lines.Text(), client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}}
	go func() {
		for lines.Scan() {
			in.mu.Lock()
			in.changes = append(in.changes, stateChange{time.Now(), lines.Text() == driver.BreakerOpen})
			in.mu.Unlock()
		}
	}()
	return in
}

func (in *instance) stateChanges() []stateChange {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.changes)
}

// post returns the status of the response, or 0 if there is none.
func (in *instance) post(path string) int {
	response, err := in.client.Post(in.url+path, "", nil)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

// keepBusy keeps n requests for a report in flight until the test ends.
func (in *instance) keepBusy(t *testing.T, n int) {
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)
	for range n {
		clients.Go(func() {
			for t.Context().Err() == nil && in.post("/report") != 0 {
			}
		})
	}
}

// runInstance is the child process. It prints its URL, and then each change of its breaker.
func runInstance() {
	rdb := redis.NewClient(&redis.Options{Addr: os.Getenv(redisAddrEnv), TLSConfig: tlsConfigFromEnv(), DialerRetries: 1})
	backend := fallback.Wrap(core.Redis(rdb)).(*fallback.Backend)
	backend.Subscribe(printStateChange)
	locks, err := core.New(backend)
	if err != nil {
		log.Panic(err)
	}

	steps := stepsFor(reportTime)
	routes := http.NewServeMux()
	routes.HandleFunc("POST /report", func(http.ResponseWriter, *http.Request) { compute(steps) })
	routes.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks))(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) })))

	fmt.Println(httptest.NewServer(routes).URL)
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func tlsConfigFromEnv() *tls.Config {
	if os.Getenv(certFileEnv) == "" {
		return nil
	}

	pair, err := tls.LoadX509KeyPair(os.Getenv(certFileEnv), os.Getenv(keyFileEnv))
	if err != nil {
		log.Panic(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots}
}

// printStateChange leaves out the probes of an open breaker, during which it is half-open.
func printStateChange(event any) {
	e, ok := event.(driver.BreakerEvent)
	if ok && e.From != "" && (e.From == driver.BreakerClosed || e.To == driver.BreakerClosed) {
		fmt.Println(e.To)
	}
}

func compute(steps int) {
	x := uint64(1)
	for range steps {
		x = x*6364136223846793005 + 1
	}
	runtime.KeepAlive(x)
}

// stepsFor returns how many steps compute takes in d on a free core. A loop that watched the clock
// would also count the time in which it does not run.
func stepsFor(d time.Duration) int {
	const sample = 100_000
	fastest := time.Hour
	for range 100 {
		began := time.Now()
		compute(sample)
		fastest = min(fastest, time.Since(began))
	}
	return int(sample * d / fastest)
}
