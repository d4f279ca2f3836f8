package pglock

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// This file has the stored form of keys and holders; see docs/internals/storage-format.md.

const (
	maxKey        = 512 // an index entry must fit into a third of a page
	hashedKeyHead = 256 // how much of a longer key stays readable

	// doneOwner stands for the owner token in the entry of a completion.
	doneOwner = "done"
)

// rowKey returns the value of the column key. Escaping leaves no space, so no short key can equal a
// hashed one.
func rowKey(key driver.Key) string {
	text := escape(key.String())
	if len(text) <= maxKey {
		return text
	}
	return fmt.Sprintf("%s sha256:%x", text[:hashedKeyHead], sha256.Sum256([]byte(text)))
}

// escape percent-encodes text, so that it is valid in text and jsonb in any server encoding.
func escape(text string) string { return string(driver.AppendWords(nil, text)[1:]) }

// unescape reverses escape. It returns other text unchanged.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// entry is a value in the column holders. Label and Note are escaped.
type entry struct {
	Until time.Time `json:"until,omitzero"` // by the database's clock
	Since time.Time `json:"since,omitzero"` // by the holder's clock
	Label string    `json:"label,omitempty"`
	Note  string    `json:"note,omitempty"`
}

// encodeEntry returns the entry of h. The statement adds the deadline.
func encodeEntry(h driver.Hold) json.RawMessage {
	// Marshal fails only for a year beyond 9999.
	text, _ := json.Marshal(entry{Since: h.Since.UTC().Truncate(time.Millisecond), Label: escape(h.Label), Note: escape(h.Note)})
	return text
}

// entries is the column holders: the entry of each owner token.
type entries map[string]entry

// decodeEntries returns the entries that have not expired at now.
func decodeEntries(column []byte, now time.Time) (entries, error) {
	var all entries
	if json.Unmarshal(column, &all) != nil { // its error may quote an owner token
		return nil, fmt.Errorf("%w: the column holders of its row in latchkit_locks is malformed", driver.ErrConflict)
	}

	for owner, e := range all {
		if !e.Until.After(now) {
			delete(all, owner)
		}
	}
	return all, nil
}

// describe returns the holders, the one that expires last first. A completion counts only once
// nobody holds the key; it is then the only holder, and completed is set.
func (all entries) describe(now time.Time) (holders []driver.Holder, completed bool) {
	_, hasCompletion := all[doneOwner]
	completed = hasCompletion && len(all) == 1

	for owner, e := range all {
		if owner != doneOwner || completed {
			holders = append(holders, driver.Holder{
				Label: unescape(e.Label), Note: unescape(e.Note), Since: e.Since, Remaining: e.Until.Sub(now), Count: 1,
			})
		}
	}
	slices.SortFunc(holders, func(a, b driver.Holder) int { return cmp.Compare(b.Remaining, a.Remaining) })
	return holders, completed
}
