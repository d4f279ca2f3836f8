package response

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// storedResponse is a response as it is stored for replay. Its form is text, with CRLF line ends:
//
//	HTTP 201 inherited=Vary:1
//	Content-Type: application/json
//	Vary: Origin
//	Vary: Accept
//	X-Deleted-By-The-Handler
//
//	{"order":"42"}
//
// The words after the status are optional attributes. Readers ignore those they do not know, and
// the first release ignores all of them, so the rest must be a usable response by itself.
type storedResponse struct {
	status int
	header http.Header // a nil value is a header that the handler deleted
	body   []byte

	// inherited counts, by header name, the leading values that outer middlewares had set. A replay
	// has the retry's own values in their place.
	inherited map[string]int
	// negotiated is set if the body has a Content-Encoding and the request had an Accept-Encoding.
	negotiated bool
}

const (
	statusPrefix   = "HTTP "
	inheritedAttr  = "inherited="
	negotiatedAttr = "negotiated"
)

// neverStored are the headers that belong to one connection, one client or one moment.
var neverStored = []string{
	"Connection", "Date", "Keep-Alive", "Proxy-Authenticate", "Proxy-Connection", "Set-Cookie", "Te",
	"Trailer", "Transfer-Encoding", "Upgrade",
}

func isNeverStored(name string) bool {
	return slices.Contains(neverStored, http.CanonicalHeaderKey(name))
}

// isWritable reports whether a header name fits on a line of the stored form. net/http does not send
// the others either.
func isWritable(name string) bool { return name != "" && !strings.ContainsAny(name, " :\r\n") }

func (s *storedResponse) setInherited(name string, n int) {
	if s.inherited == nil {
		s.inherited = map[string]int{}
	}
	s.inherited[name] = n
}

func (s *storedResponse) isEncoded() bool { return len(s.ownValues("Content-Encoding")) > 0 }

// ownValues returns the values of a header that the handler set.
func (s *storedResponse) ownValues(name string) []string {
	values := s.header[name]
	return values[min(s.inherited[name], len(values)):]
}

func (s *storedResponse) marshal() []byte {
	var b bytes.Buffer

	fmt.Fprintf(&b, "%s%d", statusPrefix, s.status)
	for _, name := range slices.Sorted(maps.Keys(s.inherited)) {
		if isWritable(name) {
			fmt.Fprintf(&b, " %s%s:%d", inheritedAttr, name, s.inherited[name])
		}
	}
	if s.negotiated {
		b.WriteString(" " + negotiatedAttr)
	}
	b.WriteString("\r\n")

	_ = s.header.Write(&b) // a Buffer does not fail
	for name, values := range s.header {
		if len(values) == 0 && isWritable(name) {
			b.WriteString(name + "\r\n")
		}
	}

	b.WriteString("\r\n")
	b.Write(s.body)
	return b.Bytes()
}

// parseStored reports whether data is a stored response. It may be any result that was stored at
// the key, or none.
func parseStored(data []byte) (s storedResponse, ok bool) {
	head, body, hasBody := bytes.Cut(data, []byte("\r\n\r\n"))
	if !hasBody || !bytes.HasPrefix(head, []byte(statusPrefix)) {
		return s, false
	}
	lines := strings.Split(string(head[len(statusPrefix):]), "\r\n")

	words := strings.Split(lines[0], " ")
	status, err := strconv.Atoi(words[0])
	if err != nil || status < 100 || status > 999 { // WriteHeader panics on others
		return s, false
	}
	s = storedResponse{status: status, header: http.Header{}, body: body}

	for _, word := range words[1:] {
		if word == negotiatedAttr {
			s.negotiated = true
		} else if value, ok := strings.CutPrefix(word, inheritedAttr); ok {
			name, count, _ := strings.Cut(value, ":")
			if n, err := strconv.Atoi(count); err == nil && n > 0 {
				s.setInherited(name, n)
			}
		}
	}

	for _, line := range lines[1:] {
		name, value, isSet := strings.Cut(line, ": ")
		switch {
		case isNeverStored(name): // the first release stored these if their names were not canonical
		case isSet:
			s.header[name] = append(s.header[name], value)
		default:
			s.header[name] = nil
		}
	}
	return s, true
}
