package reqbody

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/latchkit/latchkit/internal/admit"
)

func TestBody_ReadErrors(t *testing.T) {
	broken := errors.New("connection reset")
	for _, c := range []struct {
		name   string
		body   io.Reader
		reason admit.Reason
	}{
		{"broken", io.MultiReader(strings.NewReader("a"), failingReader{broken}), admit.BadKey},
		{"an outer limit", http.MaxBytesReader(nil, io.NopCloser(strings.NewReader("abc")), 2), admit.TooLarge},
	} {
		r := httptest.NewRequest(http.MethodPost, "/", c.body)
		_, err := Bytes(r)
		var key *admit.KeyError
		if !errors.As(err, &key) || key.Reason != c.reason {
			t.Errorf("%s: %v, want %v", c.name, err, c.reason)
		}
	}
}

func TestBody_ArrivesInPieces(t *testing.T) {
	for _, size := range []int{0, 1, bytes.MinRead - 1, bytes.MinRead, bytes.MinRead + 1, smallBody, 3 * smallBody, DefaultLimit} {
		sent := bytes.Repeat([]byte("0123456789abcdef?"), size/17+1)[:size]
		for name, as := range map[string]func(io.Reader) io.Reader{
			"at once": func(r io.Reader) io.Reader { return r }, "in halves": iotest.HalfReader, "byte by byte": iotest.OneByteReader,
			"the end with the last": iotest.DataErrReader,
		} {
			for _, announced := range []int64{int64(size), -1} {
				r := httptest.NewRequest(http.MethodPost, "/", as(bytes.NewReader(sent)))
				r.ContentLength = announced
				got, err := Bytes(r)
				if err != nil || !bytes.Equal(got, sent) {
					t.Errorf("%d bytes, %s, announced %d: Bytes returned %d bytes, %v; want the bytes that were sent",
						size, name, announced, len(got), err)
				}
				if again, err := io.ReadAll(r.Body); err != nil || !bytes.Equal(again, sent) {
					t.Errorf("%d bytes, %s, announced %d: a second read returned %d bytes, %v; want the bytes that were sent",
						size, name, announced, len(again), err)
				}
			}
		}
	}
}

func TestNextBufferSize_KnownLengthIsAllocatedAboutOnce(t *testing.T) {
	for _, length := range []int64{1, smallBody - 1, smallBody} {
		if size := nextBufferSize(0, length, length); size != length+1 {
			t.Errorf("%d bytes: the first buffer has %d, want %d", length, size, length+1)
		}
	}
}

// watchedReader calls check before each Read, with the bytes that have arrived and the room for more.
type watchedReader struct {
	io.Reader
	arrived int
	check   func(arrived, room int)
}

func (r *watchedReader) Read(p []byte) (int, error) {
	r.check(r.arrived, cap(p))
	n, err := r.Reader.Read(p[:min(len(p), 5000)])
	r.arrived += n
	return n, err
}

func TestReadAll_BufferFollowsWhatHasArrived(t *testing.T) {
	body := make([]byte, 1<<20)
	for i := range body {
		body[i] = byte(i % 251)
	}

	for _, c := range []struct{ announced, sent int }{
		{smallBody + 1, smallBody + 1}, {4 * smallBody, 4 * smallBody}, {1 << 20, 1 << 20},
		{1 << 20, 0}, {1 << 20, 16 << 10}, {1 << 20, smallBody}, {1 << 20, 300 << 10},
		{smallBody + 1, 1 << 20}, {-1, 1 << 20},
	} {
		for _, end := range []error{io.EOF, io.ErrUnexpectedEOF} {
			source := &watchedReader{
				Reader: io.MultiReader(bytes.NewReader(body[:c.sent]), failingReader{end}),
				check: func(arrived, room int) {
					if arrived+room > max(smallBody, 4*arrived) {
						t.Fatalf("%+v: %d bytes have reserved %d, want at most %d", c, arrived, arrived+room, max(smallBody, 4*arrived))
					}
				},
			}

			data, err := defaultScope.readAll(source, int64(c.announced))
			if !bytes.Equal(data, body[:c.sent]) || !errors.Is(cmp.Or(err, io.EOF), end) {
				t.Errorf("%+v, then %v: got %d bytes, %v; want the bytes that were sent, and that error unless it is io.EOF", c, end, len(data), err)
			}
			if c.sent == c.announced && cap(data) != c.sent+1 || cap(data) > max(smallBody, 4*c.sent) {
				t.Errorf("%+v: the buffer has %d bytes, want at most %d, and one more than was sent if that length was announced",
					c, cap(data), max(smallBody, 4*c.sent))
			}
		}
	}
}
