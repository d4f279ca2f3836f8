package reqbody

import (
	"net/http"
	"strings"
	"unicode"
)

// MediaType returns the first word of the Content-Type. It is at least as lenient as net/http,
// gin and echo, which each cut the header in their own way.
func MediaType(r *http.Request) string {
	mediaType := strings.TrimSpace(r.Header.Get("Content-Type"))
	isEnd := func(c rune) bool { return c == ';' || c == ',' || unicode.IsSpace(c) }
	if end := strings.IndexFunc(mediaType, isEnd); end >= 0 {
		mediaType = mediaType[:end]
	}
	return mediaType
}
