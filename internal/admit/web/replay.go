package web

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// kept is an answer for those who ask again. It is stored as a person can read it:
//
//	HTTP 201
//	Content-Type: application/json
//
//	{"order":"42"}
type kept struct {
	before http.Header // what stood there before the handler belongs to a request, and not to its answer
	room   int         // for the body; 0: the answer is not kept
	head   bool        // asked for by HEAD, which has a body's length and no body
	status int
	header http.Header // nil values: the handler has taken the header away
	body   []byte
	typed  bool // the answer has its Content-Type, or will have none
}

// notKept are the headers of one connection, of one client, or of one moment.
var notKept = []string{"Connection", "Date", "Keep-Alive", "Proxy-Authenticate", "Proxy-Connection", "Set-Cookie", "Te",
	"Trailer", "Transfer-Encoding", "Upgrade"}

// begin notes what is sent before the body.
func (k *kept) begin(status int, header http.Header) {
	k.status, k.header = status, http.Header{}
	for name, values := range header {
		old, known := k.before[name]
		if (!known || !slices.Equal(values, old)) && !slices.Contains(notKept, name) {
			k.header[name] = slices.Clone(values)
		}
	}
	for name := range k.before {
		if _, ok := header[name]; !ok {
			k.header[name] = nil
		}
	}
	_, k.typed = header["Content-Type"]
	k.typed = k.typed || header.Get("Content-Encoding") != ""
}

func (k *kept) write(b []byte) {
	if len(k.body)+len(b) > k.room {
		k.room, k.body = 0, nil
		return
	}
	k.body = append(k.body, b...)
}

// settleType gives the answer the type that net/http finds when a handler has set none: by what is written until it is sent.
func (k *kept) settleType() {
	if k.typed {
		return
	}
	k.typed, k.header["Content-Type"] = true, nil
	if len(k.body) > 0 {
		k.header.Set("Content-Type", http.DetectContentType(k.body))
	}
}

// bytes is what is stored; nil: nothing.
func (k *kept) bytes() []byte {
	if k.room == 0 {
		return nil
	}
	if length := k.header.Get("Content-Length"); length != "" && length != strconv.Itoa(len(k.body)) && !k.head {
		return nil // it has broken off, and would do so each time
	}
	if len(k.body) > 0 {
		k.settleType()
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "HTTP %d\r\n", k.status)
	_ = k.header.Write(&b) // to memory
	for name, values := range k.header {
		if len(values) == 0 {
			b.WriteString(name + "\r\n")
		}
	}
	b.WriteString("\r\n")
	b.Write(k.body)
	return b.Bytes()
}

// Replay answers a repetition as the first request was answered. It returns false, and writes nothing, where no such answer is
// kept: then the request is refused.
func Replay(ctx context.Context, w http.ResponseWriter, v *admit.Rejection) bool {
	head, body, _ := bytes.Cut(v.Stored, []byte("\r\n\r\n"))
	lines := strings.Split(string(head), "\r\n")
	status := 0
	if n, _ := fmt.Sscanf(lines[0], "HTTP %d", &status); n == 0 {
		refuse(ctx)
		return false
	}
	header := http.Header{"Idempotency-Replayed": {"true"}}
	for _, line := range lines[1:] {
		if name, value, set := strings.Cut(line, ": "); set {
			header[name] = append(header[name], value)
		} else {
			header[name] = nil
		}
	}
	maps.Copy(w.Header(), header)
	w.WriteHeader(status)
	if len(body) > 0 {
		_, _ = w.Write(body) // a client that does not read its answer is no concern of ours
	}
	return true
}
