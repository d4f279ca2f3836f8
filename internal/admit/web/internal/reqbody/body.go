package reqbody

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"

	"github.com/latchkit/latchkit/internal/admit"
)

// DefaultLimit is the default size limit of a buffered body.
const DefaultLimit = 1 << 20

// Bytes buffers and returns the whole body. The caller must not modify it. Afterwards r.Body reads
// from the start, also after an error. A second call does not read again.
func Bytes(r *http.Request) ([]byte, error) {
	if r.Body == nil || r.Body == http.NoBody {
		if r.ContentLength > 0 {
			return nil, ErrConsumed
		}
		return nil, nil
	}

	scope := scopeOf(r)
	if given(r) == nil {
		if err := scope.buffer(r); err != nil {
			return nil, err
		}
	}

	body := given(r)
	switch {
	case body.isIncomplete:
		return nil, explainConsumed(r)
	case int64(len(body.data)) > scope.limit:
		return nil, admit.TooLargeBody(scope.limit, nil)
	}
	body.unread = body.data // A middleware may have read it since.
	return body.data, nil
}

// Buffer is [Bytes] for a caller that does not need the bytes yet. It leaves it to that later use
// to decide whether a consumed body is an error.
func Buffer(r *http.Request) error {
	if _, err := Bytes(r); !errors.Is(err, ErrConsumed) {
		return err
	}
	return nil
}

// Restore makes cached the body of r, if an outer middleware has read the body and put no other
// in its place. It is for frameworks that cache a body when they read it.
func Restore(r *http.Request, cached []byte) error {
	if buffered := given(r); buffered == nil || len(buffered.unread) > 0 {
		// Only reading shows whether anything is left. A closed reader may return any error.
		body, err := Bytes(r)
		var keyErr *admit.KeyError
		isUnreadable := errors.As(err, &keyErr) && (keyErr.Reason == admit.BadKey || errors.Is(err, ErrConsumed))
		if len(body) > 0 || err != nil && !isUnreadable {
			return err
		}
	}

	Give(r, cached)
	return nil
}

// Give makes r.Body read data. Closing it closes the previous body.
func Give(r *http.Request, data []byte) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	slot := bodySlot(r)
	previous := given(r)
	*slot = &bufferedBody{Closer: *slot, data: data, unread: data, isCounted: previous != nil && previous.isCounted}
}

// given returns the buffered body of r, or nil if the body has not been buffered.
func given(r *http.Request) *bufferedBody {
	body, _ := (*bodySlot(r)).(*bufferedBody)
	return body
}

// bufferedBody is a request body in memory.
type bufferedBody struct {
	io.Closer
	data, unread []byte
	isIncomplete bool // an outer middleware had consumed all or part of the body
	isCounted    bool // against the budget, because the lock has buffered it and not the framework
}

func (b *bufferedBody) Read(p []byte) (int, error) {
	if len(b.unread) == 0 {
		return 0, io.EOF
	}

	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	return n, nil
}

// buffer replaces the body of r by a bufferedBody. After an error the body still yields everything
// that it would have yielded, including a read error.
func (scope *bodyScope) buffer(r *http.Request) error {
	if r.ContentLength > scope.limit {
		return admit.TooLargeBody(scope.limit, nil)
	}

	slot := bodySlot(r)
	original, source := *slot, *slot
	if scope.connection != nil {
		var done func()
		source, done = limitReadRate(scope.connection, r, maxReadCredit)
		defer done()
	}

	wasAtEOF := r.ContentLength < 0 && hasReportedEOF(original)
	data, err := scope.readAll(source, r.ContentLength)

	var keyErr *admit.KeyError
	switch {
	case err == nil:
		Give(r, data)
		given(r).isCounted = true
		given(r).isIncomplete = wasAtEOF || isRemainder(original, data, r.ContentLength)
		return nil
	case errors.As(err, &keyErr): // The size limit here. The rest is still unread.
		*slot = resumedBody{io.MultiReader(bytes.NewReader(data), original), original}
		return err
	default:
		*slot = resumedBody{io.MultiReader(bytes.NewReader(data), failingReader{err}), original}
		return explainReadError(err)
	}
}

// readAll reads source to its end, within the size limit.
func (scope *bodyScope) readAll(source io.Reader, announced int64) (data []byte, err error) {
	if announced > smallBody {
		data, err = readFirstQuarter(source, announced)
	}

	for err == nil && int64(len(data)) <= scope.limit {
		if len(data) == cap(data) {
			size := nextBufferSize(int64(len(data)), announced, scope.limit)
			data = append(make([]byte, 0, size), data...)
		}

		var n int
		n, err = source.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
	}

	switch {
	case err != nil && err != io.EOF: //nolint:errorlint // Readers return io.EOF itself.
		return data, err
	case int64(len(data)) > scope.limit:
		return data, admit.TooLargeBody(scope.limit, nil)
	default:
		return data, nil
	}
}

type chunk [smallBody]byte

var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

// readFirstQuarter reads at least a quarter of a large body, and returns it in a buffer with room for
// the rest. Content-Length is believed only then, so that a client cannot reserve much memory by
// sending little. Until then the bytes are kept in pooled chunks, so the body is allocated once.
//
// After an error, which may be io.EOF, it returns what has arrived.
func readFirstQuarter(source io.Reader, announced int64) (data []byte, err error) {
	chunks := make([]*chunk, 0, 128) // on the stack, for a body of up to 16 MiB
	arrived := 0
	for err == nil && int64(arrived) <= announced/4 {
		if arrived == len(chunks)*smallBody {
			chunks = append(chunks, chunkPool.Get().(*chunk))
		}

		var n int
		n, err = source.Read(chunks[len(chunks)-1][arrived%smallBody:])
		arrived += n
	}

	size := int64(arrived)
	if err == nil {
		size = announced + 1 // as in nextBufferSize
	}
	data = make([]byte, 0, size)
	for _, c := range chunks {
		data = append(data, c[:min(smallBody, arrived-len(data))]...)
		chunkPool.Put(c)
	}
	return data, err
}

// nextBufferSize returns the size to which a full buffer grows. There is one byte more than the
// body needs, so that the read that reports the end has room.
func nextBufferSize(current, announced, limit int64) int64 {
	if current > announced || announced == 0 { // The length is unknown, or a middleware changed the body.
		return min(max(2*(current-1), bytes.MinRead), limit) + 1
	}
	return announced + 1
}

// resumedBody is a body of which the beginning has been read into memory.
type resumedBody struct {
	io.Reader
	io.Closer
}

type failingReader struct{ err error }

func (f failingReader) Read([]byte) (int, error) { return 0, f.err }

// explainReadError turns an error from reading a body into a rejection.
func explainReadError(err error) error {
	var maxBytes *http.MaxBytesError
	var status interface{ StatusCode() int } // as the errors of echo v5 have
	switch {
	case errors.As(err, &maxBytes):
		return admit.TooLargeBody(maxBytes.Limit, err)
	case errors.As(err, &status) && status.StatusCode() == http.StatusRequestEntityTooLarge:
		return OverServerLimit(err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &admit.KeyError{Reason: admit.BodyTimeout, Text: "the body did not arrive in time", Cause: err}
	case errors.Is(err, http.ErrBodyReadAfterClose):
		return ErrConsumed
	case errors.Is(err, io.ErrUnexpectedEOF):
		return admit.Invalid("the body ended before it was complete", err)
	default:
		return admit.Invalid("the body could not be read; check its Transfer-Encoding and Content-Encoding", err)
	}
}

// OverServerLimit returns the error for a body that exceeds a limit of the server or the framework.
func OverServerLimit(cause error) error {
	return &admit.KeyError{Reason: admit.TooLarge, Text: "the body is larger than the server allows", Cause: cause}
}
