// Webhook receives each payment from a provider four times, under two event IDs, and books it once.
//
//	go run ./examples/webhook                        with an embedded Redis
//	go run ./examples/webhook -redis localhost:6379  with your own
package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/httplock"
)

func main() { demo.Main(run) }

func run(_ context.Context, out io.Writer, redisAddr string) (err error) {
	rdb := redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1})
	defer rdb.Close()

	// Each run has its own prefix, so that it does not see the events of an earlier run.
	locks, err := core.New(core.Redis(rdb), core.WithPrefix(time.Now().Format("webhook:lock:150405.000000:")))
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		err = errors.Join(err, locks.Close(ctx))
	}()

	db := &store{failOnce: "pay_3"}
	server := httptest.NewServer(service(locks, db))
	defer server.Close()

	return deliverEvents(out, server.URL, db)
}

func service(locks core.Locker, db *store) http.Handler {
	// A redelivery has the same event ID. Its body differs each time, so it must not be compared.
	deduplicate := httplock.By(httplock.Named("event", httplock.JSON("id")),
		httplock.WithLocker(locks),
		httplock.WithReplay(72*time.Hour),
		httplock.WithoutFingerprint(),
		httplock.WithAcquire(core.WithWait(10*time.Second)))

	// Two events can report one payment at the same time, and both would find it not yet booked.
	lockPayment := httplock.By(httplock.Named("payment", httplock.JSON("payment")),
		httplock.WithLocker(locks),
		httplock.WithAcquire(core.WithWait(10*time.Second)))

	// The signature is checked first, so that a forged request cannot take a lock or read a stored
	// response.
	return verifySignature(deduplicate(lockPayment(bookPayment(db))))
}

// secret is shared with the provider.
var secret = []byte("example secret")

func sign(body []byte) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}

// maxEventSize is the lock's default limit for a body that holds the key.
const maxEventSize = 1 << 20

func verifySignature(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxEventSize))
		if err != nil {
			http.Error(w, "the event is too large or incomplete", http.StatusBadRequest)
			return
		}
		if !hmac.Equal([]byte(r.Header.Get("Signature")), []byte(sign(body))) {
			http.Error(w, "bad signature", http.StatusUnauthorized)
			return
		}

		r.Body = io.NopCloser(bytes.NewReader(body)) // The lock and the handler read it again.
		next.ServeHTTP(w, r)
	})
}

// An event reports that a payment has succeeded.
type event struct {
	ID      string    `json:"id"`
	Payment string    `json:"payment"`
	Amount  int       `json:"amount"`
	SentAt  time.Time `json:"sent_at"`
}

// bookPayment returns the handler of an event. It must run under the lock of the event's payment.
func bookPayment(db *store) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var e event
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil || e.Payment == "" {
			http.Error(w, "not an event", http.StatusBadRequest)
			return
		}

		// Replay stops neither another event for this payment, nor one that is resent after its stored
		// response has expired. They get 200, so that the provider stops sending them.
		isBooked, err := db.isBooked(r.Context(), e.Payment)
		if err != nil {
			http.Error(w, "send it again", http.StatusServiceUnavailable)
			return
		}
		if isBooked {
			fmt.Fprint(w, "already booked")
			return
		}

		if err := db.book(r.Context(), e.Payment, e.Amount); err != nil {
			http.Error(w, "send it again", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, "booked")
	})
}
