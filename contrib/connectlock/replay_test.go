package connectlock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// newReplayingLock returns an interceptor with replay. Retries wait, because on a loaded machine a
// response may be sent before its stored copy is written.
func newReplayingLock(t *testing.T, opts ...connectlock.Option) connect.Interceptor {
	return connectlock.NewInterceptor(byOrder, append(opts, connectlock.WithLocker(locktest.New(t)),
		connectlock.WithReplay(time.Hour), connectlock.WithAcquire(core.WithWait(20*time.Second)))...)
}

func TestReplay_AllProtocolsAndCodecs(t *testing.T) {
	t.Parallel()
	var runs atomic.Int32
	s := startShop(t)
	s.handleUnary(methodPay, func(context.Context, *request) (*response, error) {
		runs.Add(1)
		resp := newResponse("paid")
		resp.Header()["Link"] = []string{"a", "b"}
		resp.Header().Set("Set-Cookie", "session=1")
		resp.Trailer().Set("Sum-Bin", connect.EncodeBinaryHeader([]byte{0, 255}))
		return resp, nil
	}, newReplayingLock(t))
	if _, err := s.client(methodPay).CallUnary(t.Context(), newRequest("42")); err != nil {
		t.Fatal(err)
	}

	for name, protocol := range protocols {
		for _, codec := range []connect.ClientOption{connect.WithClientOptions(), connect.WithProtoJSON()} {
			resp, err := s.client(methodPay, protocol, codec).CallUnary(t.Context(), newRequest("42"))
			if err != nil || resp.Msg.Value != "paid" || runs.Load() != 1 {
				t.Fatalf("%s: got %v, %v after %d runs; want paid after 1", name, resp, err, runs.Load())
			}

			header := resp.Header()
			if !slices.Equal(header["Link"], []string{"a", "b"}) || header.Get("Idempotency-Replayed") != "true" || header["Set-Cookie"] != nil {
				t.Errorf("%s: header is %v, want Link a and b, Idempotency-Replayed true and no Set-Cookie", name, header)
			}
			if got := resp.Trailer().Get("Sum-Bin"); got != "AP8" {
				t.Errorf("%s: the trailer Sum-Bin is %q, want AP8", name, got)
			}
		}
	}
}

func TestReplay_AcceptedError(t *testing.T) {
	t.Parallel()
	var runs atomic.Int32
	s := startShop(t)
	s.handleUnary(methodPay, func(context.Context, *request) (*response, error) {
		runs.Add(1)
		err := connect.NewError(connect.CodeFailedPrecondition, errors.New("declined"))
		detail, _ := connect.NewErrorDetail(&errdetails.Help{})
		err.AddDetail(detail)
		err.Meta().Set("Decline-Code", "51")
		return nil, err
	}, newReplayingLock(t,
		connectlock.WithSuccess(func(_ context.Context, resp any, err error) bool {
			return resp == nil && connect.CodeOf(err) == connect.CodeFailedPrecondition
		})))

	for name, protocol := range protocols {
		_, err := s.client(methodPay, protocol).CallUnary(t.Context(), newRequest("42"))
		var got *connect.Error
		if !errors.As(err, &got) || got.Error() != "failed_precondition: declined" || runs.Load() != 1 {
			t.Fatalf("%s: got %v after %d runs, want \"failed_precondition: declined\" after 1", name, err, runs.Load())
		}
		if len(got.Details()) != 1 || got.Details()[0].Type() != "google.rpc.Help" || got.Meta().Get("Decline-Code") != "51" {
			t.Errorf("%s: details %v, metadata %v; want one google.rpc.Help and Decline-Code 51", name, got.Details(), got.Meta())
		}
	}
}

func TestReplay_InvalidBinaryHeaderIsCompleted(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.handleUnary(methodPay, func(context.Context, *request) (*response, error) {
		resp := newResponse("paid")
		resp.Header().Set("Sum-Bin", "not base64!")
		return resp, nil
	}, newReplayingLock(t))

	if _, err := s.client(methodPay).CallUnary(t.Context(), newRequest("42")); err != nil {
		t.Fatal(err)
	}
	_, err := s.client(methodPay).CallUnary(t.Context(), newRequest("42"))
	wantRejection(t, err, connect.CodeAlreadyExists, connectlock.ReasonCompleted)
}

// The client's timeout must not end the handler, however much of it the upload has used.
func TestReplay_SlowUploadRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		charges := 0
		handler := connect.NewUnaryHandler(methodPay, func(ctx context.Context, _ *request) (*response, error) {
			charges++
			time.Sleep(2 * time.Second)
			return newResponse("paid"), ctx.Err()
		}, connect.WithInterceptors(newReplayingLock(t)))

		var recorder *httptest.ResponseRecorder
		for _, delay := range []time.Duration{9 * time.Second, 0} {
			r := httptest.NewRequest(http.MethodPost, methodPay, &slowBody{strings.NewReader(`"42"`), delay})
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Connect-Timeout-Ms", "10000")
			recorder = httptest.NewRecorder()
			handler.ServeHTTP(recorder, r)
		}

		if body := recorder.Body.String(); charges != 1 || body != `"paid"` {
			t.Errorf("the retry got %s after %d charges, want \"paid\" after 1", body, charges)
		}
	})
}

// slowBody is a request body that arrives after a delay.
type slowBody struct {
	io.Reader
	delay time.Duration
}

func (b *slowBody) Read(p []byte) (int, error) {
	time.Sleep(b.delay)
	b.delay = 0
	return b.Reader.Read(p)
}
