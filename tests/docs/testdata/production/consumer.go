// The recipes of docs/jobs.md in the program. The test replaces their calls of work by chargeOrder.
// The queue is the table messages, and DOC_HANDLER selects the handler.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

//docs:block docs/jobs.md func process(

//docs:block docs/jobs.md func handleTask(

//docs:block docs/jobs.md func handleMessage(

//docs:block docs/jobs.md func handleJob(

//docs:part docs/jobs.md func reportNightly(

var (
	locks    *core.Locks           // the engine of the handlers
	hasLocks = make(chan struct{}) // closed once consume has set it
)

var handlers = map[string]func(ctx context.Context, order string) error{
	"handleMessage": handleMessage,
	"handleTask":    handleTask,
	"no lock":       chargeIfUnpaid,
}

type orderKey struct{}

func chargeOrder(ctx context.Context) error {
	return chargeIfUnpaid(ctx, ctx.Value(orderKey{}).(string))
}

// makeReport begins a report, which lasts until the test ends it or ctx ends.
func makeReport(ctx context.Context) (bool, error) {
	return true, cmp.Or(work(ctx), ctx.Err())
}

// consume is the loop that the page describes.
func consume(ctx context.Context, engine *core.Locks) {
	locks = engine
	close(hasLocks)

	handle := handlers[os.Getenv("DOC_HANDLER")]
	for ctx.Err() == nil {
		m, err := receive()
		if errors.Is(err, sql.ErrNoRows) {
			time.Sleep(10 * time.Millisecond) // the interval of the polls
			continue
		}
		if err == nil {
			err = process(ctx, m, func(ctx context.Context) error {
				return handle(context.WithValue(ctx, orderKey{}, m.order), m.order)
			})
		}
		if err != nil {
			log.Print(err)
		}
	}
}

// An orderMessage is a row of the table messages.
type orderMessage struct{ order string }

// receive takes the first message that is due. Without a reply it is due again in an hour, unless the
// test lets that time pass.
func receive() (m orderMessage, err error) {
	err = db.QueryRow(`UPDATE messages SET deliveries = deliveries + 1, due = now() + interval '1 hour'
		WHERE order_id = (SELECT order_id FROM messages WHERE NOT acked AND due <= now() ORDER BY 1 LIMIT 1 FOR UPDATE SKIP LOCKED)
		RETURNING order_id`).Scan(&m.order)
	return m, err
}

func (m orderMessage) Ack() error {
	_, err := db.Exec(`UPDATE messages SET acked = true WHERE order_id = $1`, m.order)
	return err
}

func (m orderMessage) NakWithDelay(delay time.Duration) error {
	_, err := db.Exec(`UPDATE messages SET due = now() + make_interval(secs => $2) WHERE order_id = $1`, m.order, delay.Seconds())
	return err
}

// withJobRoute adds a route that responds 202, and leaves the payment to a goroutine.
func withJobRoute(others http.Handler) http.Handler {
	submit := func(w http.ResponseWriter, r *http.Request) {
		<-hasLocks
		jobCtx := context.WithValue(context.Background(), orderKey{}, r.PathValue("order"))
		err := submitJob(r.Context(), func(key, token string) error {
			go func() {
				if err := handleJob(jobCtx, key, token); err != nil {
					log.Print(err)
				}
			}()
			return nil
		})
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	}

	mux := http.NewServeMux()
	mux.Handle("/", others)
	mux.Handle("POST /orders/{order}/submit", httplock.ByParam("order")(http.HandlerFunc(submit)))
	return mux
}
