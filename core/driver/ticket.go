package driver

import (
	"crypto/rand"
	"encoding/hex"
	"net/url"
	"strings"
	"time"
)

// NewOwner returns a random owner token. Anyone who knows it can release or extend the hold.
func NewOwner() string {
	var bits [16]byte
	rand.Read(bits[:]) // never fails; see its documentation
	return hex.EncodeToString(bits[:])
}

// NewTurn returns a ticket for a waiter. The ticket consists of a unique id and a description:
//
//	<id> <since> <label> <note>
//
// A wait queue of tickets therefore describes its waiters, and the backend stores nothing else
// about them. The fields are escaped by [AppendWords].
func NewTurn(id string, h Hold) string {
	b := make([]byte, 0, 128)
	b = append(b, id...)
	b = append(b, ' ')
	b = h.Since.UTC().Truncate(time.Millisecond).AppendFormat(b, time.RFC3339Nano)
	return string(AppendWords(b, h.Label, h.Note))
}

// AppendWords appends each text to b, preceded by a space. Spaces, percent signs and bytes that are
// not printable ASCII are percent-encoded, so [url.PathUnescape] restores the text.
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

// ReadTurn returns the waiter that a ticket from [NewTurn] describes. For any other string it
// returns the zero Waiter.
func ReadTurn(turn string) (w Waiter) {
	if words := strings.Split(turn, " "); len(words) == 4 {
		w.Since, _ = time.Parse(time.RFC3339, words[1])
		w.Label, _ = url.PathUnescape(words[2])
		w.Note, _ = url.PathUnescape(words[3])
	}
	return w
}
