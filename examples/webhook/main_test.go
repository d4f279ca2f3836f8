package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestRun_EmbeddedRedis(t *testing.T) { checkOutput(t, "") }

func TestRun_RealRedis(t *testing.T) { checkOutput(t, redistest.Start(t).Addr()) }

func checkOutput(t *testing.T, addr string) {
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.HasSuffix(text, "\n20 deliveries, 5 bookings, balance 50\n") ||
		strings.Count(text, "503") != 1 || strings.Count(text, " 200 ") != 19 || !strings.Contains(text, "forged: 401") {
		t.Errorf("want 20 deliveries and 5 bookings, with one 503, 19 times 200, and 401 for the forged one, in:\n%s", text)
	}
}

func TestService_BooksAPaymentOnce(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		name, secondID string
		delay          time.Duration
		wantDuplicate  string // "200 booked" is the replayed response
	}{
		{"same event at once", "evt_1", 0, "200 booked"},
		{"same event within the replay", "evt_1", 3 * day, "200 booked"},
		{"same event after the replay", "evt_1", 30 * day, "200 already booked"},
		{"another event at once", "evt_2", 0, "200 already booked"},
		{"another event later", "evt_2", time.Minute, "200 already booked"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := &store{}
				handler := service(locktest.New(t), db)

				responses := make([]string, 2)
				var wg sync.WaitGroup
				wg.Go(func() { responses[0] = serveEvent(handler, "evt_1") })
				synctest.Wait() // until the first delivery is in the database
				time.Sleep(c.delay)
				responses[1] = serveEvent(handler, c.secondID)
				wg.Wait()

				if bookings, balance := db.totals(); bookings != 1 || balance != 10 {
					t.Errorf("got %d bookings and a balance of %d, want 1 and 10", bookings, balance)
				}
				if want := []string{"200 booked", c.wantDuplicate}; !slices.Equal(responses, want) {
					t.Errorf("the deliveries got %q, want %q", responses, want)
				}
			})
		})
	}
}

func TestService_FailedBookingRunsAgain(t *testing.T) {
	handler := service(locktest.New(t), &store{failOnce: "pay_1"})
	for i, want := range []string{"503 send it again", "200 booked"} {
		if got := serveEvent(handler, "evt_1"); got != want {
			t.Errorf("delivery %d got %q, want %q", i+1, got, want)
		}
	}
}

// The provider sends an event again only if it got no 2xx.
func TestService_FailedReadRunsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &store{}
		handler := service(locktest.New(t), db)
		timesOutInRead := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), time.Millisecond) // less than one statement
			defer cancel()
			handler.ServeHTTP(w, r.WithContext(ctx))
		})

		responses := []string{serveEvent(timesOutInRead, "evt_1"), serveEvent(handler, "evt_1")}
		if want := []string{"503 send it again", "200 booked"}; !slices.Equal(responses, want) {
			t.Errorf("the deliveries got %q, want %q", responses, want)
		}
		if bookings, balance := db.totals(); bookings != 1 || balance != 10 {
			t.Errorf("got %d bookings and a balance of %d, want 1 and 10", bookings, balance)
		}
	})
}

// The lock finds the payment in the second JSON value, but the handler decodes only the first.
func TestService_RejectsAnEmptyPayment(t *testing.T) {
	handler := service(locktest.New(t), &store{failOnce: "pay_2"})
	got := serveSigned(handler, []byte(`{"id":"evt_1","amount":10}{"payment":"pay_1"}`))
	if want := "400 not an event"; got != want {
		t.Errorf("the delivery got %q, want %q", got, want)
	}
}

// serveEvent passes a signed event for the payment pay_1 to handler, and describes the response.
func serveEvent(handler http.Handler, id string) string {
	body := fmt.Appendf(nil, `{"id":%q,"payment":"pay_1","amount":10,"sent_at":%q}`, id, time.Now().Format(time.RFC3339))
	return serveSigned(handler, body)
}

func serveSigned(handler http.Handler, body []byte) string {
	request, response := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("Signature", sign(body))

	handler.ServeHTTP(response, request)
	return fmt.Sprintf("%d %s", response.Code, bytes.TrimSpace(response.Body.Bytes()))
}

func TestVerifySignature_LargeEvents(t *testing.T) {
	handler := verifySignature(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for size, want := range map[int]int{100 << 10: http.StatusOK, 2 << 20: http.StatusBadRequest} {
		body := make([]byte, size)
		request, response := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Signature", sign(body))

		handler.ServeHTTP(response, request)
		if response.Code != want {
			t.Errorf("a signed event of %d bytes: got %d %s, want %d", size, response.Code, response.Body, want)
		}
	}
}
