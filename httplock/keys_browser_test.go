package httplock_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/browsertest"
)

func TestKeysOfFormsAndFetchInABrowser(t *testing.T) {
	b := browsertest.Start(t)
	locker := httplock.WithLocker(locktest.New(t))
	printKey := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lease, _ := core.FromContext(r.Context())
		_, _ = io.WriteString(w, lease.Key())
	})

	mux := http.NewServeMux()
	mux.Handle("POST /form", httplock.By(httplock.Form("order"), locker)(printKey))
	mux.Handle("POST /query", httplock.By(httplock.Query("order"), locker)(printKey))
	mux.Handle("POST /json", httplock.By(httplock.JSON("order"), locker)(printKey))
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		// Without an action the form is posted to the page's own URL, including ?order=42.
		_, _ = io.WriteString(w, `<!doctype html><form method="post"><input type="hidden" name="order" value="42">
			<input name="note" value="50% off; 订单"><input type="file" name="receipt"><button>Pay</button></form>`)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	view := browsertest.View{Width: 800, Height: 600}

	for _, path := range []string{"/form", "/query"} {
		for _, encoding := range []string{"application/x-www-form-urlencoded", "multipart/form-data"} {
			p := b.Open(t, server.URL+path+"?order=42", view)
			p.Eval(fmt.Sprintf("document.forms[0].enctype = %q; document.querySelector('button').click()", encoding))
			p.Want("document.body?.innerText === 'order:42'")
		}
	}

	p := b.Open(t, server.URL, view)
	for _, c := range [][2]string{
		{"/json", `JSON.stringify({order: 42})`},
		{"/json?order=42", `new Blob(['\ufeff{"order":"42"}'])`},
		{"/form?order=42", `new FormData(document.forms[0])`},
		{"/form", `new URLSearchParams({order: 42, note: '50% off'})`},
	} {
		if got := p.Eval(fmt.Sprintf("fetch(%q, {method: 'POST', body: %s}).then(r => r.text())", c[0], c[1])); got != "order:42" {
			t.Errorf("fetch of %s with %s: got %v, want order:42", c[0], c[1], got)
		}
	}
}
