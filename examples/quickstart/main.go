// Quickstart is a gin service in which one line rejects concurrent payments of an order, and another
// replays the response to a repeated submission.
//
//	go run ./examples/quickstart                        on an embedded Redis, sending requests to itself
//	go run ./examples/quickstart -redis localhost:6379  the same on a real one
//	go run ./examples/quickstart -postgres DSN          the same on PostgreSQL, without Redis
//	go run ./examples/quickstart -serve :8080           stay up, for curl
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/gin-gonic/gin"
	_ "github.com/jackc/pgx/v5/stdlib" // registers the driver pgx
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/pglock"
)

var serve = flag.String("serve", "", "stay up on this `address`, such as :8080, instead of sending requests to itself")

func main() {
	redisAddr := flag.String("redis", "", "`host:port` of a Redis; an embedded one unless this or -postgres is set")
	dsn := flag.String("postgres", "", "`DSN` of a PostgreSQL to use instead of Redis, such as postgres://user:password@localhost/shop")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := start(ctx, os.Stdout, *redisAddr, *dsn); err != nil {
		fmt.Fprintln(os.Stderr, "quickstart:", err)
		os.Exit(1)
	}
}

// start runs the service on the backend that the flags name.
func start(ctx context.Context, out io.Writer, redisAddr, dsn string) error {
	switch {
	case dsn == "":
		return demo.Run(ctx, out, redisAddr, runOnRedis)
	case redisAddr != "":
		return errors.New("-redis and -postgres: give only one of them")
	default:
		return runOnPostgres(ctx, out, dsn)
	}
}

func runOnRedis(ctx context.Context, out io.Writer, addr string) error {
	rdb := redis.NewClient(&redis.Options{Addr: addr, DialerRetries: 1})
	defer rdb.Close()
	return run(ctx, out, core.Redis(rdb))
}

func runOnPostgres(ctx context.Context, out io.Writer, dsn string) error {
	if err := createTable(ctx, dsn); err != nil {
		return fmt.Errorf("-postgres: cannot create the table latchkit_locks: %w", err)
	}
	return run(ctx, out, pglock.Backend("pgx", dsn))
}

// createTable stands for a service's migrations.
func createTable(ctx context.Context, dsn string) error {
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		return err
	}
	defer db.Close()

	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err = db.ExecContext(ctx, pglock.Schema())
	return err
}

func run(ctx context.Context, out io.Writer, backend core.Backend) error {
	prefix := "quickstart:lock:" // avoids your own keys on a real server
	if *serve == "" {
		prefix += time.Now().Format("150405.000000:") // and the cooldowns of an earlier run
	}
	locks, err := core.New(backend, core.WithPrefix(prefix))
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
		defer cancel()
		locks.Close(ctx)
	}()

	core.SetDefault(locks)
	defer core.SetDefault(nil)

	if *serve != "" {
		return serveUntilDone(ctx, out, service(), *serve)
	}
	return demonstrate(out, service())
}

// service is a shop with two routes, each with its lock in one line.
func service() http.Handler {
	gin.SetMode(gin.ReleaseMode)
	r := gin.New()
	r.Use(gin.Recovery())

	// One payment of an order runs at a time, on all machines that share the server. After a success,
	// further ones are rejected for a minute. WithDetached lets a payment finish after its client has
	// left, so that the retry is rejected too. docs/providers.md shows how to survive crashes.
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithCooldown(time.Minute), ginlock.WithDetached()), pay)

	// Each Idempotency-Key of a customer creates one order. For a day after a success, a retry gets
	// the first response.
	r.POST("/orders", ginlock.Idempotency(customer, 24*time.Hour, ginlock.WithAcquire(core.WithWait(10*time.Second))), create)
	return r
}

// customer stands for the authenticated user. Without it, a stranger who knows an idempotency key
// would get its response.
func customer(*gin.Context) (string, error) { return "customer:7", nil }

var charges atomic.Int64

// pay stands for a call to a payment provider, which charges even if the call is then canceled.
func pay(c *gin.Context) {
	charges.Add(1)
	select {
	case <-time.After(200 * time.Millisecond):
		c.JSON(http.StatusOK, gin.H{"order": c.Param("order"), "paid": true})
	case <-c.Request.Context().Done(): // the lock was lost, or the engine is closing
		c.AbortWithStatus(http.StatusServiceUnavailable)
	}
}

var lastOrder atomic.Int64

// create stands for inserting a row.
func create(c *gin.Context) {
	time.Sleep(200 * time.Millisecond)
	c.JSON(http.StatusCreated, gin.H{"order": lastOrder.Add(1)})
}

func serveUntilDone(ctx context.Context, out io.Writer, handler http.Handler, addr string) error {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Listening on %s. Pay the same order twice:\n\n", listener.Addr())
	port := listener.Addr().(*net.TCPAddr).Port
	fmt.Fprintf(out, "  curl -i -X POST localhost:%d/orders/42/pay\n\nOrder twice with one key:\n\n", port)
	fmt.Fprintf(out, "  curl -i -X POST -H 'Idempotency-Key: 8e03978e' localhost:%d/orders\n\n", port)

	// The timeouts keep a slow client from holding an order's lock for long.
	server := &http.Server{Handler: handler, ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
	ended := make(chan error, 1)
	context.AfterFunc(ctx, func() { ended <- server.Shutdown(context.WithoutCancel(ctx)) })
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return <-ended // the locks are closed only after the running requests have finished
}

// demonstrate posts 50 payments of order 42 and one each of 20 others, all at once. Then it
// posts the same new order 50 times, and prints the responses.
func demonstrate(out io.Writer, handler http.Handler) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()
	url := "http://" + listener.Addr().String()

	posts := slices.Repeat([]string{"/orders/42/pay"}, 50)
	for i := range 20 {
		posts = append(posts, fmt.Sprintf("/orders/%d/pay", 100+i))
	}
	payments, err := postAll(url, posts)
	if err != nil {
		return err
	}
	created, err := postAll(url, slices.Repeat([]string{"/orders"}, 50))
	if err != nil {
		return err
	}
	return report(out, payments[:50], payments[50:], created)
}

// reply is the response to one submission.
type reply struct {
	status int
	body   string
}

// postAll posts to all paths at once, with one Idempotency-Key, and returns the responses in the same order.
func postAll(url string, paths []string) ([]reply, error) {
	replies, failures := make([]reply, len(paths)), make([]error, len(paths))
	var all sync.WaitGroup
	for i, path := range paths {
		all.Go(func() { replies[i], failures[i] = post(url + path) })
	}
	all.Wait()
	return replies, errors.Join(failures...)
}

func post(url string) (reply, error) {
	request, err := http.NewRequest(http.MethodPost, url, nil)
	if err != nil {
		return reply{}, err
	}
	request.Header.Set("Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return reply{response.StatusCode, string(body)}, err
}

func report(out io.Writer, payments, others, created []reply) error {
	handled, refused := count(payments, http.StatusOK), count(payments, http.StatusConflict)
	paid := count(others, http.StatusOK)

	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "submissions\tsent\tresponses")
	fmt.Fprintf(table, "order 42, all at once\t%d\t%d × 200 OK, %d × 409 Conflict\n", len(payments), handled, refused)
	fmt.Fprintf(table, "20 other orders\t%d\t%d × 200 OK\n", len(others), paid)
	fmt.Fprintf(table, "a new order, with one Idempotency-Key\t%d\t%d × 201 Created, all of them %s\n", len(created),
		count(created, http.StatusCreated), created[0].body)
	table.Flush()
	fmt.Fprintf(out, "\norder 42: %d handled, %d refused; other orders: %d handled\n", handled, refused, paid)

	same := !slices.ContainsFunc(created, func(a reply) bool { return a != created[0] })
	allCounted := handled+refused+paid == len(payments)+len(others)
	if !allCounted || !same || created[0].status != http.StatusCreated {
		tally := map[reply]int{}
		for _, r := range slices.Concat(payments, others, created) {
			tally[r]++
		}
		return fmt.Errorf("some submissions got an unexpected response: %v", tally)
	}
	return nil
}

func count(replies []reply, status int) (n int) {
	for _, a := range replies {
		if a.status == status {
			n++
		}
	}
	return n
}
