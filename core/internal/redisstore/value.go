package redisstore

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	valuePrefix = "latchkit "
	kindDone    = "done" // in place of the lock mode, once the work is completed

	// legacyDonePrefix starts a cooldown of storage format 1:
	//
	//	completed:<seconds>.<microseconds>:<label>[\x00<trace>]
	legacyDonePrefix = "completed:"
)

// holdValue returns the value that is stored for a hold. Extend and Release compare all of it.
//
//	latchkit exclusive <owner> <since> <label> <note> <fingerprint>
//
// The fields are percent-encoded, so none contains a space.
func holdValue(h driver.Hold) []byte { return encodeValue(h.Kind.String(), h) }

// doneValue returns the value that marks the work of a hold as completed. The result, if there is
// one, is appended without encoding.
func doneValue(h driver.Hold, result []byte) []byte {
	done := encodeValue(kindDone, h)
	if result == nil {
		return done
	}
	return append(append(done, ' '), result...)
}

func encodeValue(kind string, h driver.Hold) []byte {
	b := make([]byte, 0, 128)
	b = append(b, valuePrefix...)
	b = append(b, kind...)
	b = append(b, ' ')
	b = append(b, h.Owner...)
	b = append(b, ' ')
	b = h.Since.UTC().Truncate(time.Millisecond).AppendFormat(b, time.RFC3339Nano)
	return driver.AppendWords(b, h.Label, h.Note, h.Fingerprint)
}

// record is a decoded value. It omits the owner token, which is a secret.
type record struct {
	kind                     string // a lock mode, or kindDone
	since                    time.Time
	label, note, fingerprint string
	result                   []byte
}

// parseValue decodes a stored value and reports whether latchkit wrote it.
func parseValue(value string) (r record, ours bool) {
	if rest, ok := strings.CutPrefix(value, legacyDonePrefix); ok {
		return parseLegacyDone(rest), true
	}

	fields := strings.SplitN(value, " ", 8)
	if !strings.HasPrefix(value, valuePrefix) || len(fields) < 7 {
		return r, false
	}

	r.kind = fields[1]
	r.since, _ = time.Parse(time.RFC3339, fields[3])
	for i, text := range []*string{&r.label, &r.note, &r.fingerprint} {
		*text, _ = url.PathUnescape(fields[4+i])
	}
	if len(fields) == 8 {
		r.result = []byte(fields[7])
	}
	return r, true
}

func parseLegacyDone(text string) record {
	clock, label, _ := strings.Cut(text, ":")
	r := record{kind: kindDone}
	r.label, _, _ = strings.Cut(label, "\x00")

	var seconds, micros int64
	if _, err := fmt.Sscanf(clock, "%d.%d", &seconds, &micros); err == nil {
		r.since = time.Unix(seconds, micros*1000)
	}
	return r
}

// notAcquired returns the error for a key at which value is stored for another leftMillis.
func notAcquired(key driver.Key, value string, leftMillis int64) error {
	r, ours := parseValue(value)
	return &driver.NotAcquiredError{
		Key:         key.Name,
		RetryAfter:  time.Duration(leftMillis) * time.Millisecond,
		Completed:   r.kind == kindDone,
		Result:      r.result,
		Fingerprint: r.fingerprint,
		Note:        r.note,
		Silent:      !ours && value != "", // other libraries do not announce their releases
	}
}
