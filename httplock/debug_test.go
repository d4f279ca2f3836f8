package httplock_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

// page requests a DebugHandler as a client that accepts the given type.
func page(t *testing.T, h http.Handler, target, accept string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, target, nil)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Fatalf("%s: got %d %s, want 200", target, w.Code, w.Body)
	}
	return w
}

// waiterTrace is the trace of the i-th waiter.
func waiterTrace(i int) string { return tracetest.TraceID[i:] + tracetest.TraceID[:i] }

const browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

func debugLocks(t *testing.T, b core.Backend) *core.Locks {
	t.Helper()
	locks, err := core.New(b, core.WithPrefix("p:"), core.WithLabel("web-1"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = locks.Close(ctx) // frees what the test holds
	})
	return locks
}

func mustAcquire(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// wait makes n requests wait for key.
func wait(t *testing.T, locks *core.Locks, key string, n int) {
	t.Helper()
	for i := 1; i <= n; i++ {
		note := tracetest.Note("00-" + waiterTrace(i) + "-00f067aa0ba902b7-01")
		go locks.Acquire(t.Context(), key, core.WithWait(core.Forever), core.WithTracer(note))
	}
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		for _, w := range locks.Waiting() {
			if w.Key == key && w.Count == n {
				return
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("the wait queues are %+v, want %d waiters for %s", locks.Waiting(), n, key)
		}
	}
}

// withBreakers is a Backend with breakers.
type withBreakers struct {
	core.Backend
	driver.Inspector
}

func newWithBreakers() core.Backend {
	b := core.Local()
	return withBreakers{b, b.(driver.Inspector)}
}

func (withBreakers) Report(tell func(event any)) {
	tell(driver.BreakerEvent{Node: "b:1", To: "open", At: time.Now().Add(-time.Minute), Err: errors.New("dial <b>: refused")})
	tell(driver.BreakerEvent{Node: "a:1", To: "closed"})
}

type debugJSON struct {
	Process string
	Leases  []struct {
		Key, Kind, Label  string
		Request           string
		Since             time.Time
		Age, Remaining    float64
		Fence             int64
		Count             int
		Renewed, Degraded bool
	}
	Waiting []struct {
		Key   string
		Count int
		Age   float64
		Line  []struct {
			Label, Request string
			Since          time.Time
			Age            float64
		}
	}
	Losses []struct {
		Key, Reason, Label string
		Request            string
		At                 time.Time
		Held               float64
	}
	Breakers []struct {
		Node, State, Error string
		Since              *time.Time
	}
}

func getJSON(t *testing.T, h http.Handler, target string) (all debugJSON) {
	t.Helper()
	w := page(t, h, target, "application/json")
	if got := w.Header().Get("Content-Type"); got != "application/json" {
		t.Errorf("Content-Type is %q, want application/json", got)
	}
	if err := json.Unmarshal(w.Body.Bytes(), &all); err != nil {
		t.Fatalf("decoding the response: %v\n%s", err, w.Body)
	}
	return all
}

func TestDebugJSON(t *testing.T) {
	locks := debugLocks(t, core.Local())
	if body := page(t, httplock.DebugHandler(locks), "/", "application/json").Body.String(); strings.Contains(body, "null") {
		t.Errorf("the JSON is %s, want [] instead of null for an empty list", body)
	}
	lease := mustAcquire(t, locks, "order:42", core.WithTTL(10*time.Second))
	mustAcquire(t, locks, "report", core.WithShared(), core.WithoutRenewal(), core.WithLabel("nightly"), core.WithTracer(tracetest.Request))
	if _, err := locks.Acquire(lease.Context(), "order:42"); err != nil {
		t.Fatal(err)
	}
	wait(t, locks, "order:42", 12)
	mustAcquire(t, locks, "gone", core.WithTracer(tracetest.Request))
	if err := locks.ForceRelease(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}

	h := httplock.DebugHandler(locks)
	all := getJSON(t, h, "/")
	if len(all.Leases) != 2 || len(all.Waiting) != 1 || len(all.Losses) != 1 || len(all.Breakers) != 0 {
		t.Fatalf("got %+v, want 2 leases, 1 wait queue, 1 loss and no breaker", all)
	}
	if l := all.Leases[0]; l.Key != "order:42" || l.Kind != "exclusive" || l.Label != "web-1" || l.Count != 2 || !l.Renewed ||
		l.Degraded || l.Fence != lease.Fence() || l.Remaining <= 0 || l.Remaining > 10 || l.Age < 0 || l.Since.IsZero() {
		t.Errorf("the first lease is %+v, want web-1's exclusive, renewed lease on order:42, held twice, with its fence and times", l)
	}
	if l := all.Leases[1]; l.Key != "report" || l.Kind != "shared" || l.Label != "nightly" || l.Renewed || l.Request != tracetest.TraceID {
		t.Errorf("the second lease is %+v, want nightly's shared lease on report, not renewed, with its trace ID", l)
	}
	if w := all.Waiting[0]; w.Key != "order:42" || w.Count != 12 || len(w.Line) != 10 || w.Line[9].Label != "web-1" ||
		len(w.Line[9].Request) != len(tracetest.TraceID) || w.Line[9].Since.IsZero() || w.Line[9].Age < 0 {
		t.Errorf("the wait queue is %+v, want 12 waiters for order:42, of which 10 are listed with label, trace ID and times", w)
	}
	if l := all.Losses[0]; l.Key != "gone" || l.Reason != "forced" || l.At.IsZero() || l.Label != "web-1" || l.Request != tracetest.TraceID {
		t.Errorf("the loss is %+v, want web-1's forced loss of the key gone, with its time and trace ID", l)
	}
	listedWaiter := all.Waiting[0].Line[0].Request // Only ten of the twelve are listed.
	if all = getJSON(t, h, "/?q=night"); len(all.Leases) != 1 || all.Leases[0].Key != "report" || len(all.Waiting)+len(all.Losses) != 0 {
		t.Errorf("a search for night found %+v, want only the lease on report", all)
	}
	if all = getJSON(t, h, "/?q="+tracetest.TraceID); len(all.Leases) != 1 || all.Leases[0].Key != "report" || len(all.Losses) != 1 {
		t.Errorf("a search for the trace ID found %+v, want one lease, on report, and one loss", all)
	}
	if all = getJSON(t, h, "/?q="+listedWaiter); len(all.Leases)+len(all.Losses) != 0 || len(all.Waiting) != 1 {
		t.Errorf("a search for a waiter's trace ID found %+v, want only one wait queue", all)
	}
}

func TestDebugPage(t *testing.T) {
	locks := debugLocks(t, newWithBreakers())
	mustAcquire(t, locks, "order:42", core.WithTracer(tracetest.Request))
	wait(t, locks, "order:42", 2)
	w := page(t, httplock.DebugHandler(locks), "/debug/locks", browser)
	body := w.Body.String()
	for _, want := range []string{
		"<bdi>order:42</bdi>", "web-1", tracetest.TraceID, waiterTrace(1), waiterTrace(2), "exclusive", `<dt>Held</dt><dd>1</dd>`, `<dt>Waiting</dt><dd>2</dd>`,
		`<dt>Breaker</dt><dd>open</dd>`, "a:1", "b:1", "dial &lt;b&gt;: refused", `<a href="">Refresh</a>`,
	} {
		if !strings.Contains(body, want) {
			t.Errorf("want %q on the page, got %s", want, body)
		}
	}
	if strings.Index(body, "a:1") > strings.Index(body, "b:1") {
		t.Error("the nodes are in no order")
	}
	for name, want := range map[string]string{
		"Content-Type": "text/html; charset=utf-8", "Cache-Control": "no-store", "Vary": "Accept",
		"X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer",
	} {
		if got := w.Header().Get(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	if policy := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'; ") || strings.Contains(policy, "unsafe") {
		t.Errorf("Content-Security-Policy is %q, want it to begin with default-src 'none' and to allow nothing unsafe", policy)
	}
	// Nothing comes from elsewhere: there is no source, and no link but the one to the page itself.
	for _, outside := range []string{"src=", "url(", "@import", "//cdn", "http:", "https:"} {
		if strings.Contains(body, outside) {
			t.Errorf("want no %q on the page, got %s", outside, body)
		}
	}
	if body = page(t, httplock.DebugHandler(debugLocks(t, core.Local())), "/", browser).Body.String(); !strings.Contains(body, "No lease is held here") ||
		strings.Contains(body, "Breaker") {
		t.Errorf("want \"No lease is held here\" and no breaker on the empty page, got %s", body)
	}
}

var hostile = []string{
	`<script>alert(1)</script>`, `"><img src=x onerror=alert(1)>`, "{{.}}", "a\nb\tc", "\xff\xfe\x00", "\u202egnp.exe", "שלום:42",
	`' onmouseover='alert(1)`, "javascript:alert(1)", strings.Repeat("long/", 400), "</code></td></table>",
}

func TestDebugEscapes(t *testing.T) {
	locks := debugLocks(t, core.Local())
	for _, key := range hostile {
		mustAcquire(t, locks, key, core.WithLabel(key[:min(len(key), 128)]))
	}
	h := httplock.DebugHandler(locks)
	body := page(t, h, "/?q=%22%3E%3Cscript%3E", browser).Body.String() + page(t, h, "/", browser).Body.String()
	for _, raw := range []string{"<script>alert", "<img", "' onmouseover", "\xff", "\x00", "\u202e", "</code></td></table>", `"><script>`} {
		if strings.Contains(body, raw) {
			t.Errorf("%q is on the page unescaped, want it escaped", raw)
		}
	}
	for _, shown := range []string{"&lt;script&gt;alert(1)", `a\nb\tc`, `\xff\xfe\x00`, `\xe2\x80\xaegnp.exe`, "שלום:42", strings.Repeat("long/", 400)} {
		if !strings.Contains(body, shown) {
			t.Errorf("the page lacks %q, want the text shown in that form", shown)
		}
	}
	if all := getJSON(t, h, "/"); len(all.Leases) != len(hostile) || all.Leases[0].Key != hostile[0] {
		t.Errorf("got the leases %+v, want %d, the first with the key %q", all.Leases, len(hostile), hostile[0])
	}
	if n := len(body); n > 200_000 {
		t.Errorf("the page has %d bytes, want at most 200,000", n)
	}
}

func TestDebugSearch_PastedKeys(t *testing.T) {
	const joined = `user\:7:Idempotency-Key\:8e03`
	locks := debugLocks(t, core.Local())
	for _, key := range []string{joined, `user\:70:Idempotency-Key\:1`, "bin:\xfe", "bin:\xff"} {
		mustAcquire(t, locks, key)
	}
	h := httplock.DebugHandler(locks)

	for want, queries := range map[string][]string{
		joined:       {joined, strconv.Quote(joined), "p:" + joined, strconv.Quote("p:" + joined), `user\\:7:Idem`, "user:7"},
		`"bin:\xff"`: {`"bin:\xff"`, `bin:\xff`, `"p:bin:\xff"`},
	} {
		for _, query := range queries {
			if got := getJSON(t, h, "/?q="+url.QueryEscape(query)).Leases; len(got) != 1 || got[0].Key != want {
				t.Errorf("%s finds %+v, want %s", query, got, want)
			}
		}
	}
	if body := page(t, h, "/", browser).Body.String(); !strings.Contains(html.UnescapeString(body), "<bdi>"+strconv.Quote(joined)+"</bdi>") {
		t.Errorf("want the key as lockctl prints it, %s, on the page, got %s", strconv.Quote(joined), body)
	}
}

func TestDebugRedacts(t *testing.T) {
	locks := debugLocks(t, core.Local())
	mustAcquire(t, locks, "patient:smith")
	wait(t, locks, "patient:smith", 1)
	mustAcquire(t, locks, "patient:smithson")
	if err := locks.ForceRelease(t.Context(), "patient:smithson"); err != nil {
		t.Fatal(err)
	}
	h := httplock.DebugHandler(locks, httplock.WithDebugKeys(func(key string) string {
		class, _, _ := strings.Cut(key, ":")
		return class + ":…"
	}))
	for _, accept := range []string{browser, "application/json"} {
		body := page(t, h, "/", accept).Body.String()
		if strings.Contains(body, "smith") || strings.Count(body, "patient:…") < 3 {
			t.Errorf("Accept %s: want the key redacted in at least 3 places and shown in none, got %s", accept, body)
		}
	}
	if all := getJSON(t, h, "/?q=smith"); len(all.Leases)+len(all.Waiting) != 0 {
		t.Error("the filter reveals a redacted key")
	}
}

func TestDebugManyRows(t *testing.T) {
	locks := debugLocks(t, core.Local())
	for i := range 600 {
		mustAcquire(t, locks, fmt.Sprintf("order:%d", i))
	}
	h := httplock.DebugHandler(locks)
	body := page(t, h, "/", browser).Body.String()
	if n := strings.Count(body, `class="key"`); n != 500 || !strings.Contains(body, "and 100 more") || !strings.Contains(body, "<dd>600</dd>") {
		t.Errorf("the page has %d rows, want 500, the note \"and 100 more\" and the total 600", n)
	}
	if all := getJSON(t, h, "/"); len(all.Leases) != 600 {
		t.Errorf("the JSON has %d leases, want 600", len(all.Leases))
	}
}

func TestDebugOnlyReads(t *testing.T) {
	h := httplock.DebugHandler(debugLocks(t, core.Local()))
	for method, want := range map[string]int{"GET": 200, "HEAD": 200, "POST": 405, "DELETE": 405} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, "/", nil))
		if w.Code != want || want == 405 && w.Header().Get("Allow") != "GET, HEAD" {
			t.Errorf("%s got %d with Allow %q, want %d, and with 405 GET, HEAD", method, w.Code, w.Header().Get("Allow"), want)
		}
	}
	defer func() {
		if recover() == nil {
			t.Error("no locks, and no panic")
		}
	}()
	httplock.DebugHandler(nil)
}

func TestDebugHandler_Transfers(t *testing.T) {
	locks := debugLocks(t, core.Local())
	var token string
	for i := range 101 {
		var err error
		if token, err = mustAcquire(t, locks, fmt.Sprintf("<order:%d>", i)).Transfer(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	h := httplock.DebugHandler(locks)

	body := page(t, h, "/?q=order:100", browser).Body.String()
	_, section, _ := strings.Cut(body, "Recently transferred")
	if !strings.Contains(section, "&lt;order:100&gt;") || strings.Contains(body, "order:99") || strings.Contains(body, token) {
		t.Errorf("want order:100 among the recent transfers, and neither order:99 nor the transfer token, got:\n%s", body)
	}

	var view struct {
		Transferred []struct {
			Key, Label string
			At, Until  time.Time
		}
	}
	if err := json.Unmarshal(page(t, h, "/", "application/json").Body.Bytes(), &view); err != nil || len(view.Transferred) != 100 {
		t.Fatalf("the JSON has %d transfers, %v; want 100", len(view.Transferred), err)
	}
	if newest := view.Transferred[0]; newest.Key != "<order:100>" || newest.Label != "web-1" || newest.Until.Sub(newest.At) != time.Hour {
		t.Errorf("the newest is %+v, want web-1's transfer of <order:100> for one hour", newest)
	}
}
