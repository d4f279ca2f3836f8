// Peer is a service whose locks a test controls over HTTP. The tests of package compat build it
// against several releases, so main.go uses only the API of 95b3d6e, replay.go only that of
// 48eb7b7, nested.go and sql.go only that of 4813fa4, transfer.go only that of c5a0f0f, and
// pglock.go only that of 7463b3c.
//
// It prints its address and runs until its standard input is closed.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
)

// A request has the arguments of all commands.
type request struct {
	Key   string
	Mode  string // "shared", "limited" (two permits), "fair", or empty for exclusive
	Wait  time.Duration
	TTL   time.Duration // if set, the lease has this TTL and is not renewed
	Keep  time.Duration
	Lease string
	Token string
	Value string
}

// A response has the results of all commands.
type response struct {
	Outcome string // "ok", "busy", "completed", or the text of another error
	Lease   string
	Fence   int64
	Value   string
	Waiters int
}

type peer struct {
	name  string
	locks *core.Locks
	mux   *http.ServeMux

	mu     sync.Mutex
	leases map[string]*core.Lease
}

// keep is how long results are stored.
const keep = time.Minute

var ownerSecret = []byte("a secret for tests only")

// extensions add the commands and routes of the other files. A test leaves out the files that a
// release cannot compile.
var extensions []func(*peer)

// otherBackends are those of the other files, by name. They get the program's arguments.
var otherBackends = map[string]func(args []string) core.Backend{}

func main() {
	name := flag.String("name", "", "label of the locks")
	backend := flag.String("backend", "", "redis, cluster, redlock, timestamp or pglock; the arguments are its addresses")
	ttl := flag.Duration("ttl", time.Minute, "TTL of the locks")
	flag.Parse()

	locks, err := core.New(newBackend(*backend, flag.Args()),
		core.WithPrefix("shop:"), core.WithLabel(*name), core.WithTTL(*ttl))
	if err != nil {
		log.Fatal(err)
	}

	p := &peer{name: *name, locks: locks, mux: http.NewServeMux(), leases: map[string]*core.Lease{}}
	p.handle("acquire", p.acquire)
	p.handle("release", p.release)
	p.handle("extend", p.extend)
	p.handle("export", p.export)
	p.handle("inspect", p.inspect)
	p.handle("force", p.force)
	for _, extend := range extensions {
		extend(p)
	}

	listener := listen()
	go func() { log.Fatal(http.Serve(listener, p.mux)) }()
	fmt.Println(listener.Addr())
	_, _ = io.Copy(io.Discard, os.Stdin) // any end of the input means that the test is over
}

func newBackend(kind string, addrs []string) core.Backend {
	if open, ok := otherBackends[kind]; ok {
		return open(addrs)
	}

	var clients []redis.UniversalClient
	for _, addr := range addrs {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr}))
	}

	switch kind {
	case "cluster":
		return core.Redis(redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}))
	case "redlock":
		return core.RedLock(clients, core.WithNodeTimeout(time.Second))
	case "timestamp":
		return core.Timestamp(clients[0])
	default:
		return core.Redis(clients[0])
	}
}

func listen() net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	return listener
}

// handle serves a command. Its context outlives the request, because leases do.
func (p *peer) handle(command string, run func(context.Context, request) (response, error)) {
	p.mux.HandleFunc("POST /"+command, func(w http.ResponseWriter, r *http.Request) {
		var req request
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		resp, err := run(context.Background(), req)
		resp.Outcome = outcomeOf(err)
		if err := json.NewEncoder(w).Encode(resp); err != nil {
			log.Print(err)
		}
	})
}

func outcomeOf(err error) string {
	var refusal *core.NotAcquiredError
	switch {
	case err == nil:
		return "ok"
	case !errors.As(err, &refusal):
		return err.Error()
	case refusal.Completed:
		return "completed"
	default:
		return "busy"
	}
}

func (p *peer) acquire(ctx context.Context, req request) (response, error) {
	opts := []core.Option{core.WithWait(req.Wait)}
	switch req.Mode {
	case "shared":
		opts = append(opts, core.WithShared())
	case "limited":
		opts = append(opts, core.WithLimit(2))
	case "fair":
		opts = append(opts, core.WithFair())
	}
	if req.TTL > 0 {
		opts = append(opts, core.WithTTL(req.TTL), core.WithoutRenewal())
	}
	if req.Token != "" {
		ctx = core.ContextWithOwner(ctx, ownerSecret, req.Token)
	}

	lease, err := p.locks.Acquire(ctx, req.Key, opts...)
	if err != nil {
		return response{}, err
	}
	return p.register(lease), nil
}

// register gives a lease the id by which later commands name it.
func (p *peer) register(lease *core.Lease) response {
	p.mu.Lock()
	defer p.mu.Unlock()

	id := strconv.Itoa(len(p.leases))
	p.leases[id] = lease
	return response{Lease: id, Fence: lease.Fence()}
}

func (p *peer) lease(id string) *core.Lease {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leases[id]
}

func (p *peer) release(ctx context.Context, req request) (response, error) {
	if req.Keep > 0 {
		return response{}, p.lease(req.Lease).ReleaseAfter(ctx, req.Keep)
	}
	return response{}, p.lease(req.Lease).Release(ctx)
}

func (p *peer) extend(ctx context.Context, req request) (response, error) {
	return response{}, p.lease(req.Lease).Extend(ctx, time.Minute)
}

func (p *peer) export(_ context.Context, req request) (response, error) {
	token, err := p.lease(req.Lease).Export(ownerSecret, time.Minute)
	return response{Value: token}, err
}

// inspect returns "completed", "free", or the lock mode and the label of the first holder.
func (p *peer) inspect(ctx context.Context, req request) (response, error) {
	info, err := p.locks.Inspect(ctx, req.Key)

	resp := response{Value: "free", Waiters: info.Waiters}
	if info.Completed {
		resp.Value = "completed"
	} else if len(info.Holders) > 0 {
		resp.Value = info.Kind.String() + " " + info.Holders[0].Label
	}
	return resp, err
}

func (p *peer) force(ctx context.Context, req request) (response, error) {
	return response{}, p.locks.ForceRelease(ctx, req.Key)
}
