package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/sqllock"
)

const (
	// lockTTL is how long a dead instance blocks its orders. It is short to keep the demonstration
	// quick. The default of 30 s suits most services.
	lockTTL = 2 * time.Second
	// idempotencyWindow is how long a client may retry. It applies to the stored response and to
	// sqllock's record.
	idempotencyWindow = 24 * time.Hour
	sweepInterval     = 10 * time.Minute
	// payTimeout ends a payment that hangs, as on a row that another transaction has locked. Its
	// client cannot end it, so it would keep its locks and one of the pool's few connections.
	payTimeout = 10 * time.Second
	// closeTimeout follows config.shutdownTimeout. Together they must fit into the time between
	// SIGTERM and SIGKILL, which is 30 s by default in Kubernetes, less any preStop sleep.
	closeTimeout = 5 * time.Second
)

type config struct {
	listenAddr  string
	redisAddr   string // if empty, the locks are in PostgreSQL
	postgresURL string
	sqliteFile  string // used if postgresURL is empty

	shutdownTimeout time.Duration // how long open requests get to finish; 20 s if zero
}

// payFunc pays part of an order. It is a parameter only so that the demonstration can replace it.
type payFunc func(ctx context.Context, order, cents int64) (payment, error)

// serve runs the service until ctx ends.
func serve(ctx context.Context, out io.Writer, cfg config, db *store, pay payFunc) error {
	listener, err := net.Listen("tcp", cfg.listenAddr)
	if err != nil {
		return err
	}
	defer listener.Close()

	locks, disconnect, err := openLocks(ctx, cfg, db)
	if err != nil {
		return err
	}
	defer disconnect()

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	server := &http.Server{Handler: newRouter(locks, pay), ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
	var (
		background sync.WaitGroup
		serveErr   error
	)
	background.Go(func() { sweepPeriodically(ctx, db) })
	background.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			serveErr = err
			stop(err)
		}
	})
	fmt.Fprintln(out, "Listening on", listener.Addr())
	<-ctx.Done()

	err = shutDown(server, locks, cmp.Or(cfg.shutdownTimeout, 20*time.Second))
	background.Wait()
	return errors.Join(serveErr, err)
}

// shutDown lets the requests finish, and then waits until their responses are stored.
func shutDown(server *http.Server, locks *core.Locks, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	err := server.Shutdown(ctx)
	if err == nil {
		// Over HTTP/2 or behind http.TimeoutHandler, a handler whose client has left may still be running.
		err = locks.WaitIdle(ctx)
	}
	return errors.Join(err, closeLocks(locks))
}

func newRouter(locks *core.Locks, pay payFunc) http.Handler {
	gin.SetMode(gin.ReleaseMode)
	r := gin.New()
	r.Use(gin.Recovery())

	// On every route, a retry with the same Idempotency-Key gets the first response after a success.
	wait := ginlock.WithAcquire(core.WithWait(10 * time.Second))
	r.Use(ginlock.Idempotency(currentUser, idempotencyWindow, wait, ginlock.WithLocker(locks)))

	// The payments of one order run one at a time. Int gives /orders/042 and /orders/42 the same lock.
	// Every other route that changes an order needs this lock too.
	r.POST("/orders/:order/payments",
		requireIdempotencyKey,
		ginlock.By(ginlock.Int(ginlock.Param("order")), wait, ginlock.WithLocker(locks)),
		func(c *gin.Context) { handlePayment(c, pay) })
	return r
}

// currentUser stands for your authentication. Without the user in the key, a stranger who knows an
// idempotency key would get its response.
func currentUser(*gin.Context) (string, error) { return "user:7", nil }

// requireIdempotencyKey refuses the requests that Idempotency lets pass. An order may have several
// payments, so without a key a retry could not be told from the next one.
func requireIdempotencyKey(c *gin.Context) {
	if _, err := ginlock.Header("Idempotency-Key")(c); err != nil {
		c.AbortWithStatusJSON(http.StatusBadRequest, gin.H{"error": "a payment needs an Idempotency-Key header"})
	}
}

func handlePayment(c *gin.Context, pay payFunc) {
	order, err := strconv.ParseInt(c.Param("order"), 10, 64)
	if err != nil {
		c.JSON(http.StatusNotFound, gin.H{"error": errUnknownOrder.Error()})
		return
	}
	var request struct {
		Cents int64 `json:"cents"`
	}
	if err := c.ShouldBindJSON(&request); err != nil || request.Cents <= 0 {
		c.JSON(http.StatusBadRequest, gin.H{"error": `the body must be like {"cents": 2500}, with a positive integer`})
		return
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), payTimeout)
	defer cancel()
	paid, err := pay(ctx, order, request.Cents)
	switch {
	case err == nil:
		c.JSON(http.StatusCreated, paid)
	case errors.Is(err, errUnknownOrder):
		c.JSON(http.StatusNotFound, gin.H{"error": err.Error()})
	case errors.Is(err, errOverpayment):
		c.JSON(http.StatusConflict, gin.H{"error": err.Error()})
	default:
		// The middleware replaces the 500 by 422 for ErrMismatch, and by 503 for a lost lease.
		if !errors.Is(err, sqllock.ErrMismatch) {
			slog.Error("payment failed", "order", order, "error", err)
		}
		c.Status(http.StatusInternalServerError)
		_ = c.Error(err)
	}
}

// sweepPeriodically deletes sqllock's expired records, which nothing else does.
func sweepPeriodically(ctx context.Context, db *store) {
	for {
		if _, err := db.dialect.Sweep(ctx, db.DB); err != nil && ctx.Err() == nil {
			slog.Warn("expired idempotency records were not deleted", "error", err)
		}
		select {
		case <-time.After(sweepInterval):
		case <-ctx.Done():
			return
		}
	}
}
