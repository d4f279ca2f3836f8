// Package plain formats keys, labels and durations for people. Clients choose keys, so nothing in
// the output can control a terminal or a page.
package plain

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Text returns s as one line that shows every byte. Backslashes, invalid UTF-8 and unprintable
// characters are escaped as in a Go string. A limit above 0 shortens s to that many bytes.
func Text(s string, limit int) string {
	if limit > 0 {
		s = Shorten(s, limit)
	}
	quoted := strconv.Quote(s)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// Shorten cuts s to at most limit bytes, between two characters, and marks the cut with "…".
func Shorten(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for n := 0; n < utf8.UTFMax && limit > 0 && !utf8.RuneStart(s[limit]); n++ {
		limit--
	}
	return s[:limit] + "…"
}

// Duration returns d in at most two units: "45 ms", "12.3 s", "4 min 5 s", "2 d 4 h".
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 0:
		return "-" + Duration(-d)
	case d < time.Second:
		return strconv.FormatInt(d.Milliseconds(), 10) + " ms"
	case d < time.Minute:
		return strconv.FormatFloat(d.Truncate(100*time.Millisecond).Seconds(), 'f', 1, 64) + " s"
	case d < time.Hour:
		return twoUnits(d, time.Minute, " min ", time.Second, " s")
	case d < day:
		return twoUnits(d, time.Hour, " h ", time.Minute, " min")
	default:
		return twoUnits(d, day, " d ", time.Hour, " h")
	}
}

func twoUnits(d, large time.Duration, largeName string, small time.Duration, smallName string) string {
	return strconv.FormatInt(int64(d/large), 10) + largeName + strconv.FormatInt(int64(d%large/small), 10) + smallName
}

// Request returns the trace id in the note that otellock stores with a lock (a W3C
// traceparent). It returns any other note as [Text] does.
func Request(note string) string {
	// On a RedLock node the note begins with digits of the owner token, which must not be shown.
	if strings.IndexByte(note, '~') == 8 {
		note = note[9:]
	}
	if parts := strings.Split(note, "-"); len(parts) == 4 && len(parts[0]) == 2 && len(parts[1]) == 32 && len(parts[2]) == 16 {
		note = parts[1]
	}
	return Text(note, 0)
}
