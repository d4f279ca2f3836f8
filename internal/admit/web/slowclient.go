package web

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"
)

// under returns the request as its handler gets it: under the context of its locks, and, where the server sets no ReadTimeout,
// with a body that a client cannot send for as long as it likes. A negative ReadTimeout means that it may. done is to be called when the
// handler has returned.
func under(ctx context.Context, o *Recorder, r *http.Request) (inner *http.Request, done func()) {
	if ctx == r.Context() {
		return r, func() {} // no lock was needed
	}
	inner, done = r.WithContext(context.WithValue(ctx, recorderKey{}, o)), func() {}
	server, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if given(r) == nil && r.Body != nil && r.Body != http.NoBody && ok && server.ReadTimeout == 0 {
		body := &hurried{ReadCloser: r.Body, connection: http.NewResponseController(o.ResponseWriter), credit: patience}
		inner.Body, done = body, body.leave
	}
	return inner, done
}

// A client has 5 s, and a second more for every 240 bytes that it sends: what ASP.NET Core's server allows by default
// (MinRequestBodyDataRate); but never more than 30 s, for a large body would else buy hours of silence. Only the time in which the handler
// waits for the client counts.
const (
	patience, longest = 5 * time.Second, 30 * time.Second
	slowest           = 240
)

// hurried is a body that cannot be read any more when the client is too slow.
type hurried struct {
	io.ReadCloser
	connection *http.ResponseController
	credit     time.Duration // for how long the client may still keep the handler waiting

	mu   sync.Mutex
	ends time.Time // when the read that is under way is to end; zero: there is none
	left bool      // by the handler: connection is no concern of this request any more, though somebody may still read, as http.Transport does
}

// Read touches the connection's deadline only when the client's time is over: a middleware may have set one, which nobody could
// put back. A writer that knows no deadlines is no connection either.
func (b *hurried) Read(p []byte) (int, error) {
	began := time.Now()
	b.mu.Lock()
	if b.left {
		b.mu.Unlock()
		return 0, http.ErrBodyReadAfterClose // the server would wait for this read, which nothing limits any more
	}
	b.ends = began.Add(b.credit)
	b.mu.Unlock()
	ended := make(chan struct{})
	timer := time.AfterFunc(b.credit, func() {
		defer close(ended)
		b.mu.Lock()
		defer b.mu.Unlock()
		if !b.left {
			_ = b.connection.SetReadDeadline(began)
		}
	})
	defer func() {
		if !timer.Stop() {
			<-ended // the connection is the server's again when the handler returns
		}
	}()
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	b.ends = time.Time{}
	b.mu.Unlock()
	b.credit = min(longest, b.credit-time.Since(began)+time.Duration(n)*time.Second/slowest)
	return n, err
}

func (b *hurried) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.left = true
	if !b.ends.IsZero() {
		_ = b.connection.SetReadDeadline(b.ends) // the server waits for that read, and then sets a deadline of its own
	}
}

// Close leaves that to the server, which does it after the handler: over HTTP/1 it reads what the client still has to send, and the client
// is not to keep the lock by that.
func (*hurried) Close() error { return nil }
