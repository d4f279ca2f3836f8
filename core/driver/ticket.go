package driver

import (
	"crypto/rand"
	"encoding/hex"
	"net/url"
	"strings"
	"time"
)

// NewOwner returns an Owner that nobody else has: whoever knows it may release and extend.
func NewOwner() string {
	var bits [16]byte
	rand.Read(bits[:]) // never fails; see its documentation
	return hex.EncodeToString(bits[:])
}

// NewTurn returns a Turn for h, which waits: id, which nobody else has, and who it is:
//
//	<id> <since> <label> <note>
//
// So a line tells who stands in it, and a store has nothing to keep beside it. The words are escaped as in a URL, so none has a
// space in it.
func NewTurn(id string, h Hold) string {
	b := make([]byte, 0, 128)
	b = append(b, id...)
	b = append(b, ' ')
	b = h.Since.UTC().Truncate(time.Millisecond).AppendFormat(b, time.RFC3339Nano)
	return string(AppendWords(b, h.Label, h.Note))
}

// AppendWords appends a space and each text as one word: a space in it, a percent sign and what people cannot read are written as in a
// URL, which url.PathUnescape reads.
func AppendWords(b []byte, texts ...string) []byte {
	const hex = "0123456789ABCDEF"
	for _, text := range texts {
		b = append(b, ' ')
		for i := range len(text) {
			if c := text[i]; c > ' ' && c < 0x7f && c != '%' {
				b = append(b, c)
			} else {
				b = append(b, '%', hex[c>>4], hex[c&15])
			}
		}
	}
	return b
}

// ReadTurn returns who waits with a Turn that NewTurn has made. Of another it knows nothing.
func ReadTurn(turn string) (w Waiter) {
	if words := strings.Split(turn, " "); len(words) == 4 {
		w.Since, _ = time.Parse(time.RFC3339, words[1])
		w.Label, _ = url.PathUnescape(words[2])
		w.Note, _ = url.PathUnescape(words[3])
	}
	return w
}
