package httplock

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/plain"
)

// debugView is the JSON document, and the data of debug/page.html.
type debugView struct {
	At          time.Time       `json:"at"`
	Process     string          `json:"process"`
	Query       string          `json:"query,omitempty"`
	Leases      []debugLease    `json:"leases"`
	Waiting     []debugWaiting  `json:"waiting"`
	Losses      []debugLoss     `json:"losses"`
	Transferred []debugTransfer `json:"transferred,omitempty"`
	Breakers    []debugBreaker  `json:"breakers"`
}

// debugKey is a key after WithDebugKeys.
type debugKey struct {
	Key    string `json:"key"`
	Quoted bool   `json:"quoted,omitempty"` // the key is not UTF-8, so Key is in quoted notation

	raw string
}

func (h *debugHandler) key(key string) debugKey {
	raw := h.show(key)
	data := plain.KeyData(raw)
	return debugKey{Key: data, Quoted: data != raw, raw: raw}
}

// Notation returns the key as lockctl prints it.
func (k debugKey) Notation() string { return plain.Key(plain.Shorten(k.raw, maxKeyBytes)) }

type debugLease struct {
	debugKey
	Kind      string    `json:"kind"`
	Label     string    `json:"label"`
	Request   string    `json:"request,omitempty"` // trace ID
	Since     time.Time `json:"since"`
	Age       seconds   `json:"age"`
	Remaining seconds   `json:"remaining"`
	Fence     int64     `json:"fence,omitempty"`
	Count     int       `json:"count"`
	Renewed   bool      `json:"renewed"`
	Degraded  bool      `json:"degraded"`
}

type debugWaiting struct {
	debugKey
	Count int       `json:"count"`
	Since time.Time `json:"since"`
	Age   seconds   `json:"age"`
	// Line holds the first 10 waiters.
	Line []debugWaiter `json:"line"`
}

type debugWaiter struct {
	Label   string    `json:"label"`
	Request string    `json:"request,omitempty"`
	Since   time.Time `json:"since"`
	Age     seconds   `json:"age"`
}

type debugLoss struct {
	debugKey
	Kind    string    `json:"kind"`
	Label   string    `json:"label"`
	Request string    `json:"request,omitempty"`
	Fence   int64     `json:"fence,omitempty"`
	At      time.Time `json:"at"`
	Held    seconds   `json:"held"`
	Reason  string    `json:"reason"`
}

type debugTransfer struct {
	debugKey
	Kind    string    `json:"kind"`
	Label   string    `json:"label"`
	Request string    `json:"request,omitempty"`
	Fence   int64     `json:"fence,omitempty"`
	At      time.Time `json:"at"`
	Until   time.Time `json:"until"` // when the token expires
}

type debugBreaker struct {
	Node  string     `json:"node"`
	State string     `json:"state"`
	Since *time.Time `json:"since,omitempty"`
	Error string     `json:"error,omitempty"`
}

// seconds is a duration that is encoded in seconds.
type seconds time.Duration

func (s seconds) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "%.3f", time.Duration(s).Seconds()), nil
}

// debugFilter reports whether a row is shown. texts are its labels and trace IDs.
type debugFilter func(key debugKey, texts ...string) bool

// search returns the rows whose displayed key, label or trace ID contains query. A key may be pasted
// in any notation.
func (h *debugHandler) search(query string) *debugView {
	terms := plain.ParseKey(query)
	v := h.snapshot(func(key debugKey, texts ...string) bool {
		all := key.raw + "\n" + strings.Join(texts, "\n")
		return slices.ContainsFunc(terms, func(term string) bool {
			return strings.Contains(all, term) || plain.HasPart(key.raw, term)
		})
	})

	// A key from redis-cli begins with the prefix, which the page does not know.
	if query != "" && len(v.Leases)+len(v.Waiting)+len(v.Losses)+len(v.Transferred) == 0 {
		v = h.snapshot(func(key debugKey, _ ...string) bool {
			return slices.ContainsFunc(terms, func(term string) bool { return isPrefixed(term, key.raw) })
		})
	}
	v.Query = query
	return v
}

// isPrefixed reports whether name is key behind a prefix that ends in a separator.
func isPrefixed(name, key string) bool {
	prefix, ok := strings.CutSuffix(name, key)
	last, _ := utf8.DecodeLastRuneInString(prefix)
	return ok && key != "" && !unicode.IsLetter(last) && !unicode.IsDigit(last)
}

func (h *debugHandler) snapshot(matches debugFilter) *debugView {
	now := time.Now()
	v := &debugView{
		At: now, Process: process(),
		Leases: []debugLease{}, Waiting: []debugWaiting{}, Losses: []debugLoss{}, Breakers: []debugBreaker{},
	}

	for _, l := range h.locks.Leases() {
		if key, request := h.key(l.Key), plain.Request(l.Note); matches(key, l.Label, request) {
			v.Leases = append(v.Leases, debugLease{
				debugKey: key, Kind: l.Kind.String(), Label: l.Label, Request: request,
				Since: l.Since, Age: seconds(now.Sub(l.Since)), Remaining: seconds(l.Remaining),
				Fence: l.Fence, Count: l.Count, Renewed: l.Renewed, Degraded: l.Degraded,
			})
		}
	}

	for _, w := range h.locks.Waiting() {
		waiting := debugWaiting{debugKey: h.key(w.Key), Count: w.Count, Since: w.Since, Age: seconds(now.Sub(w.Since))}
		var texts []string
		for _, waiter := range w.Line {
			request := plain.Request(waiter.Note)
			texts = append(texts, waiter.Label, request)
			waiting.Line = append(waiting.Line, debugWaiter{
				Label: waiter.Label, Request: request, Since: waiter.Since, Age: seconds(now.Sub(waiter.Since)),
			})
		}
		if matches(waiting.debugKey, texts...) {
			v.Waiting = append(v.Waiting, waiting)
		}
	}

	for _, l := range h.locks.Losses() {
		if key, request := h.key(l.Key), plain.Request(l.Note); matches(key, l.Label, request) {
			v.Losses = append(v.Losses, debugLoss{
				debugKey: key, Kind: l.Kind.String(), Label: l.Label, Request: request,
				Fence: l.Fence, At: l.At, Held: seconds(l.Age()), Reason: l.Reason,
			})
		}
	}

	for _, l := range h.locks.Transfers() {
		if key, request := h.key(l.Key), plain.Request(l.Note); matches(key, l.Label, request) {
			v.Transferred = append(v.Transferred, debugTransfer{
				debugKey: key, Kind: l.Kind.String(), Label: l.Label, Request: request,
				Fence: l.Fence, At: l.At, Until: l.Until,
			})
		}
	}

	for _, b := range h.locks.Breakers() {
		v.Breakers = append(v.Breakers, describeBreaker(b))
	}
	return v
}

func describeBreaker(b core.Breaker) debugBreaker {
	d := debugBreaker{Node: b.Node, State: b.State}
	if !b.Since.IsZero() {
		d.Since = &b.Since
	}
	if b.Err != nil {
		d.Error = b.Err.Error()
	}
	return d
}

// process returns "host/pid".
func process() string {
	host, err := os.Hostname()
	if err != nil {
		host = "?"
	}
	return fmt.Sprintf("%s/%d", host, os.Getpid())
}

// Waiters returns the number of waiters for all keys.
func (v *debugView) Waiters() (n int) {
	for _, w := range v.Waiting {
		n += w.Count
	}
	return n
}

// Line returns one row for each listed waiter.
func (v *debugView) Line() (rows []debugWaiterRow) {
	for _, w := range v.Waiting {
		for _, c := range w.Line {
			rows = append(rows, debugWaiterRow{w, c})
		}
	}
	return rows
}

type debugWaiterRow struct {
	debugWaiting
	By debugWaiter
}

// Breaker returns the worst state of all breakers, or "" if there are none.
func (v *debugView) Breaker() string {
	worst := ""
	for _, b := range v.Breakers {
		switch {
		case b.State == "open", worst == "", worst == "closed":
			worst = b.State
		}
	}
	return worst
}
