package httplock

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// exchange implements [web.Exchange].
type exchange struct {
	*config
	next         http.Handler
	outer, inner *http.Request
	rec          *web.Recorder
}

func (x *exchange) Route() string { return x.outer.Pattern }

func (x *exchange) Attach(rec *web.Recorder, r *http.Request) { x.rec, x.inner = rec, r }

func (x *exchange) Run() error {
	x.next.ServeHTTP(x.rec.Writer(), x.inner)
	return nil
}

func (x *exchange) Accepts(error) (accepted, ok bool) {
	if x.isSuccess == nil {
		return false, false
	}
	return x.isSuccess(x.inner, x.rec.Status()), true
}

// Render does nothing, because an http.Handler returns no error.
func (x *exchange) Render(error) {}

func (x *exchange) Detach() { web.CopyBack(x.outer, x.inner) }

// Pass implements [web.Passer].
func (x *exchange) Pass(w http.ResponseWriter, r *http.Request) {
	defer web.CopyBack(x.outer, r)
	x.next.ServeHTTP(w, r)
}
