package httplock_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/browsertest"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

var views = map[string]browsertest.View{
	"desktop-light": {Width: 1280, Height: 900},
	"desktop-dark":  {Width: 1280, Height: 900, Dark: true},
	"laptop":        {Width: 970, Height: 700},
	"phone-light":   {Width: 390, Height: 844, Phone: true},
	"phone-dark":    {Width: 390, Height: 844, Phone: true, Dark: true},
}

// busyLocks is an engine with a row for every table.
func busyLocks(t *testing.T) *core.Locks {
	locks := debugLocks(t, newWithBreakers())
	first := mustAcquire(t, locks, "order:42", core.WithTracer(tracetest.Request))
	if _, err := locks.Acquire(first.Context(), "order:42"); err != nil {
		t.Fatal(err)
	}
	mustAcquire(t, locks, "sku:4711", core.WithShared(), core.WithLabel("stock-7c9f/1"))
	mustAcquire(t, locks, "report:daily", core.WithoutRenewal(), core.WithTTL(time.Hour), core.WithLabel("scheduler-0/17"))
	mustAcquire(t, locks, "mailer", core.WithLimit(3), core.WithLabel("mailer-55d8/1"))
	mustAcquire(t, locks, core.JoinKey("user:7", "Idempotency-Key:8e03978e-40d5-43e8-bc93-6894a57f9324"), core.WithLabel("checkoutservice7c9f/1"))
	wait(t, locks, "order:42", 3)
	wait(t, locks, "report:daily", 1)
	for i := range 3 {
		key := fmt.Sprintf("invoice:%d", 7000+i)
		mustAcquire(t, locks, key)
		if err := locks.ForceRelease(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
	return locks
}

func serve(t *testing.T, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL + "/debug/locks"
}

// The test saves screenshots for review, and checks layout and escaping.
func TestDebugInABrowser(t *testing.T) {
	b := browsertest.Start(t)
	many, nasty := debugLocks(t, core.Local()), debugLocks(t, core.Local())
	for i := range 60 {
		mustAcquire(t, many, fmt.Sprintf("order:%d", 1000+i))
	}
	for _, key := range hostile {
		mustAcquire(t, nasty, key, core.WithLabel(key[:min(len(key), 128)]))
	}
	pages := map[string]string{
		"busy": serve(t, httplock.DebugHandler(busyLocks(t))), "empty": serve(t, httplock.DebugHandler(debugLocks(t, core.Local()))),
		"many": serve(t, httplock.DebugHandler(many)), "hostile": serve(t, httplock.DebugHandler(nasty)),
	}
	for name, url := range pages {
		for look, view := range views {
			p := b.Open(t, url, view)
			p.Want("document.querySelector('#live').className.endsWith(' on')")
			p.Screenshot(name + "-" + look + ".png")
			if wide := p.Eval("document.documentElement.scrollWidth - innerWidth"); wide.(float64) > 0 {
				t.Errorf("%s, %s: the page scrolls sideways by %v pixels, want 0", name, look, wide)
			}
			if got := p.Eval("document.scripts.length + document.images.length + document.querySelectorAll('[onmouseover]').length"); got != 1.0 {
				t.Errorf("%s, %s: %v elements that run or fetch something, want our own script", name, look, got)
			}
			const brokenLabels = "[...document.querySelectorAll('.label bdi')].filter(e => e.offsetHeight > 30).length"
			if got := p.Eval(brokenLabels); name != "hostile" && got != 0.0 {
				t.Errorf("%s, %s: %v labels are broken across lines, want 0", name, look, got)
			}
			if p.Eval("[...document.querySelectorAll('section')].some(e => e.scrollWidth > e.clientWidth)") == true {
				t.Errorf("%s, %s: a table is cut off, want every table to fit", name, look)
			}
			if bad := p.Complaints(); len(bad) > 0 {
				t.Errorf("%s, %s: want no complaint from the browser, got: %s", name, look, strings.Join(bad, "\n"))
			}
		}
	}
}

// The README shows a service at work.
func TestDebugPicturesInABrowser(t *testing.T) {
	b := browsertest.Start(t)
	locks := debugLocks(t, core.Local())
	mustAcquire(t, locks, "order:42", core.WithTracer(tracetest.Request), core.WithLabel("checkout"))
	mustAcquire(t, locks, "sku:4711", core.WithShared(), core.WithLabel("stock"))
	wait(t, locks, "order:42", 3)
	url := serve(t, httplock.DebugHandler(locks))
	for look, dark := range map[string]bool{"light": false, "dark": true} {
		p := b.Open(t, url, browsertest.View{Width: 1120, Height: 300, Dark: dark})
		p.Want("document.querySelector('#live').className.endsWith(' on')")
		p.Screenshot("locks-" + look + ".png")
	}
}

func TestDebugStaysCurrentInABrowser(t *testing.T) {
	b := browsertest.Start(t)
	locks := debugLocks(t, core.Local())
	h := httplock.DebugHandler(locks)
	var down atomic.Bool
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		h.ServeHTTP(w, r)
	}))
	p := b.Open(t, url, views["desktop-light"])
	p.Want("document.querySelector('main').innerText.includes('No lease is held here')")
	p.Eval("window.mark = 1")
	lease := mustAcquire(t, locks, "order:42")
	p.Want("document.querySelector('.key')?.innerText === 'order:42'")
	// A selected key stays on the page.
	p.Eval("getSelection().selectAllChildren(document.querySelector('.key'))")
	if err := lease.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.Want("document.querySelector('[role=status]').innerText.startsWith('Paused')")
	if got := p.Eval("getSelection().toString()"); got != "order:42" {
		t.Errorf("the selection is %q, want order:42", got)
	}
	p.Eval("getSelection().removeAllRanges()")
	p.Want("document.querySelector('.key') === null")
	if bad := p.Complaints(); len(bad) > 0 {
		t.Errorf("want no complaint from the browser, got: %v", bad)
	}
	// The server fails and recovers.
	down.Store(true)
	p.Want("document.querySelector('[role=status]').innerText.startsWith('No response since')")
	p.Screenshot("unreachable.png")
	down.Store(false)
	p.Want("document.querySelector('[role=status]').innerText === 'Live'")
	if p.Eval("window.mark") != 1.0 {
		t.Error("the page was reloaded")
	}
}

func TestDebugWithoutScriptsInABrowser(t *testing.T) {
	b := browsertest.Start(t)
	p := b.Open(t, serve(t, httplock.DebugHandler(busyLocks(t))), browsertest.View{Width: 1280, Height: 900, NoScript: true})
	p.Screenshot("noscript.png")
	keys := fmt.Sprint(p.Eval("[...document.querySelectorAll('section:first-of-type .key code')].map(e => e.innerText).filter(key => !key.includes('user')).sort().join(' ')"))
	if want := []string{"mailer", "order:42", "report:daily", "sku:4711"}; !slices.Equal(strings.Fields(keys), want) {
		t.Errorf("the page lists the keys %s, want %v", keys, want)
	}
	if p.Eval("getComputedStyle(document.querySelector('#live a')).display") == "none" {
		t.Error("there is no way to refresh")
	}
	if p.Eval("document.querySelector('form').method") != "get" {
		t.Error("the filter is no link")
	}
}
