package reqbody

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// A client starts with 5s of credit and earns a second for every 240 bytes that it sends, which is
// the default of ASP.NET Core's server (MinRequestBodyDataRate). The credit is capped, because a
// large body would otherwise buy hours of silence. Only time spent waiting for the client counts.
// A body that is buffered before the lock delays nobody else, so it starts with the maximum.
const (
	initialReadCredit = 5 * time.Second
	maxReadCredit     = 30 * time.Second
	minBytesPerSecond = 240
)

// LimitReadRate returns r's body with a minimum read rate, so that a client cannot hold a lock or a
// buffer by sending slowly. connection is the result of [FindConnection]. The caller must call done
// before it returns to the server.
//
// The body is returned as it is if it is already buffered, or if the server has a ReadTimeout. A
// negative ReadTimeout turns the limit off.
func LimitReadRate(connection http.ResponseWriter, r *http.Request) (body io.ReadCloser, done func()) {
	return limitReadRate(connection, r, initialReadCredit)
}

// limitReadRate is [LimitReadRate] for a client that starts with the given credit.
func limitReadRate(connection http.ResponseWriter, r *http.Request, credit time.Duration) (body io.ReadCloser, done func()) {
	isOnConnection := r.Body != nil && r.Body != http.NoBody && given(r) == nil
	if !isOnConnection {
		return r.Body, func() {}
	}
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); !ok || server.ReadTimeout != 0 {
		return r.Body, func() {}
	}

	limited := &minRateBody{ReadCloser: r.Body, credit: credit}
	limited.connection, _ = connection.(readDeadliner)
	return limited, limited.finish
}

// minRateBody is a request body whose reads fail once the client is too slow.
type minRateBody struct {
	io.ReadCloser
	connection readDeadliner // nil if the writer has no deadlines
	credit     time.Duration // how much longer the client may keep a reader waiting

	mu           sync.Mutex
	readDeadline time.Time // of the read in progress; zero if there is none
	// finished is set when the handler has returned. The connection then belongs to the server
	// again, although a goroutine may still read the body, as http.Transport does.
	finished bool
}

// Read sets the connection's deadline only once the credit is used up, because a middleware may have
// set a deadline that could not be restored. A writer without deadlines is left unlimited.
func (b *minRateBody) Read(p []byte) (int, error) {
	began := time.Now()

	b.mu.Lock()
	if b.finished {
		b.mu.Unlock()
		return 0, http.ErrBodyReadAfterClose // the server would wait for this read without a limit
	}
	b.readDeadline = began.Add(b.credit)
	b.mu.Unlock()

	interrupted := make(chan struct{})
	timer := time.AfterFunc(b.credit, func() {
		defer close(interrupted)
		b.mu.Lock()
		defer b.mu.Unlock()
		if !b.finished {
			b.setReadDeadline(began)
		}
	})
	defer func() {
		if !timer.Stop() {
			<-interrupted // the timer must not touch the connection after the handler has returned
		}
	}()

	n, err := b.ReadCloser.Read(p)

	b.mu.Lock()
	b.readDeadline = time.Time{}
	b.mu.Unlock()

	earned := time.Duration(n) * time.Second / minBytesPerSecond
	b.credit = min(maxReadCredit, b.credit-time.Since(began)+earned)
	return n, err
}

func (b *minRateBody) finish() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.finished = true
	if !b.readDeadline.IsZero() {
		// The server waits for the read in progress, and then sets a deadline of its own.
		b.setReadDeadline(b.readDeadline)
	}
}

// setReadDeadline ignores a panic, which on the timer's goroutine would end the process. An HTTP/2
// writer panics once its request has ended, and a timeout middleware can end it at any moment.
func (b *minRateBody) setReadDeadline(deadline time.Time) {
	defer func() { _ = recover() }()
	if b.connection != nil {
		_ = b.connection.SetReadDeadline(deadline)
	}
}

// Close does nothing; the server closes the body after the handler. Over HTTP/1 closing reads the
// rest of the body, which would let a slow client keep the lock.
func (*minRateBody) Close() error { return nil }
