// Webhook receives each event of a payment provider three times, each time with a new timestamp and
// signature, and books it once.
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
	"sync"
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

	// The event ID identifies a delivery. Its body differs each time, so it must not be compared.
	deduplicate := httplock.By(httplock.Named("event", httplock.JSON("id")),
		httplock.WithLocker(locks),
		httplock.WithReplay(72*time.Hour),
		httplock.WithoutFingerprint(),
		httplock.WithAcquire(core.WithWait(10*time.Second)))

	// The signature is checked first, so that a forged request cannot lock an event or read its
	// stored response.
	account := &account{failOnce: "evt_3"}
	server := httptest.NewServer(verifySignature(deduplicate(account)))
	defer server.Close()

	return deliverEvents(out, server.URL, account)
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

type event struct {
	ID     string    `json:"id"`
	Amount int       `json:"amount"`
	SentAt time.Time `json:"sent_at"`
}

// account books events. It knows nothing about duplicates.
type account struct {
	mu       sync.Mutex
	balance  int
	bookings int
	failOnce string // the event whose first booking fails, as if the database were down
}

func (a *account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var e event
	if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
		http.Error(w, "not an event", http.StatusBadRequest)
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if e.ID == a.failOnce {
		a.failOnce = ""
		http.Error(w, "send it again", http.StatusServiceUnavailable)
		return
	}

	a.balance += e.Amount
	a.bookings++
	fmt.Fprint(w, a.balance)
}
