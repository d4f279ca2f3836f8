package connectlock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// echoLeaseKey responds to each message with the key of the lease. It receives in one goroutine and
// sends in another.
func echoLeaseKey(ctx context.Context, stream *connect.BidiStream[message, message]) error {
	received := make(chan error)
	go func() {
		defer close(received)
		for {
			_, err := stream.Receive()
			received <- err
			if err != nil {
				return
			}
		}
	}()

	var result error
	for err := range received {
		if lease, ok := core.FromContext(ctx); err == nil && ok {
			err = stream.Send(wrapperspb.String(lease.Key()))
		}
		if !errors.Is(err, io.EOF) {
			result = errors.Join(result, err)
		}
	}
	return result
}

// resettingClient resets a stream when its context ends. net/http does not notice that while it waits
// for more of the request, and connect v1.16 then waits for the response to end.
type resettingClient struct{ connect.HTTPClient }

func (c resettingClient) Do(r *http.Request) (*http.Response, error) {
	resp, err := c.HTTPClient.Do(r)
	if err == nil {
		body := resp.Body
		context.AfterFunc(r.Context(), func() { _ = body.Close() })
	}
	return resp, err
}

// session is the client's side of a bidirectional stream.
type session struct {
	*connect.BidiStreamForClient[message, message]
	hangUp func()
}

func openSession(t *testing.T, client *connect.Client[message, message]) session {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	stream := client.CallBidiStream(ctx)
	hangUp := func() {
		cancel()
		_ = stream.CloseResponse()
	}
	t.Cleanup(hangUp)
	return session{stream, hangUp}
}

// exchange sends an order's ID, and returns the response or the status of the stream.
func (s session) exchange(id string) (string, error) {
	_ = s.Send(wrapperspb.String(id)) // Receive returns the cause of a failure.
	reply, err := s.Receive()
	return reply.GetValue(), err
}

func (s session) wantLocked(t *testing.T, id, key string) {
	t.Helper()
	if got, err := s.exchange(id); got != key || err != nil {
		t.Fatalf("the message %q ran under %q (%v), want %q", id, got, err, key)
	}
}

func (s session) wantRejected(t *testing.T, id string, code connect.Code, reason string) {
	t.Helper()
	_, err := s.exchange(id)
	wantRejection(t, err, code, reason)
}

func TestBidiStream(t *testing.T) {
	t.Parallel()
	for name, protocol := range protocols {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const methodWait = "/shop.Orders/Wait"
			locks, s := locktest.New(t), startShop(t)
			for method, wait := range map[string]time.Duration{methodPay: 0, methodWait: 20 * time.Second} {
				lock := connectlock.NewInterceptor(byOrder, connectlock.WithLocker(locks), connectlock.WithReplay(time.Hour),
					connectlock.WithAcquire(core.WithWait(wait)))
				s.Handle(method, connect.NewBidiStreamHandler(method, echoLeaseKey, connect.WithInterceptors(lock)))
			}
			open := func(method string) session {
				return openSession(t, connect.NewClient[message, message](resettingClient{s.httpClient}, s.url+method, protocol))
			}

			t.Run("excludes, then is completed", func(t *testing.T) {
				first := open(methodWait)
				first.wantLocked(t, "1", "order:1")
				open(methodPay).wantRejected(t, "1", connect.CodeAborted, connectlock.ReasonBusy)
				first.wantLocked(t, "", "order:1")

				_ = first.CloseRequest()
				if _, err := first.Receive(); !errors.Is(err, io.EOF) {
					t.Fatalf("the stream ended with %v, want io.EOF", err)
				}
				open(methodWait).wantRejected(t, "1", connect.CodeAlreadyExists, connectlock.ReasonCompleted)
			})

			t.Run("another order is a failure", func(t *testing.T) {
				first := open(methodWait)
				first.wantLocked(t, "2", "order:2")
				first.wantRejected(t, "3", connect.CodeInvalidArgument, connectlock.ReasonInvalidKey)
				open(methodWait).wantLocked(t, "2", "order:2")
			})

			t.Run("is completed if the client leaves after a response", func(t *testing.T) {
				first := open(methodWait)
				first.wantLocked(t, "4", "order:4")
				first.hangUp()
				open(methodWait).wantRejected(t, "4", connect.CodeAlreadyExists, connectlock.ReasonCompleted)
			})
		})
	}
}
