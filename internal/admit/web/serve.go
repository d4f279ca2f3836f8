package web

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
)

const defaultMaxReplay = 64 << 10

// ErrStillRunning is what [Exchange.Run] returns if an inner timeout middleware has returned without
// waiting for the handler. The keys are then kept for the rest of their TTL.
var ErrStillRunning = errors.New("latchkit: the handler is still running")

// Settings are what the options of every HTTP adapter set. A field's default belongs in [Defaults]. A
// setting that the RPC adapters need too is a field of [admit.Guard] instead.
//
// An adapter's exchange embeds its Settings, so its methods read a field as in x.MaxReplay.
type Settings struct {
	admit.Guard
	ReadSettings
	// MaxReplay is the largest body that is stored for replay. With 0 no response is stored.
	MaxReplay int
	// ReplayHeader is the name of the header that marks a replayed response.
	ReplayHeader string
}

// Defaults returns the settings before any option is applied.
func Defaults() Settings {
	return Settings{ReadSettings: defaultReadSettings(), MaxReplay: defaultMaxReplay, ReplayHeader: defaultReplayHeader}
}

// DefaultsFor is [Defaults] for a middleware, whose locks it names after key.
func DefaultsFor[C comparable](key Value[C]) Settings {
	s := Defaults()
	if source := sourceOf(key); source != nil {
		s.Acquire = admit.WithName(source.lockName(), nil)
	}
	return s
}

// RequireSubmission panics if responses would be stored under the name of a resource. A client's
// second request about an order would then get the response to its first.
func (s *Settings) RequireSubmission(pkg, param string) {
	if s.Replay > 0 {
		panic(fmt.Sprintf(`latchkit: %[1]s.ByParam(%[2]q, WithReplay(…)): a response belongs to one submission, not to the %[2]s.
Use two middlewares, with the submission first:
	%[1]s.By(%[1]s.Join(user, %[1]s.Header("Idempotency-Key")), %[1]s.WithReplay(24*time.Hour))
	%[1]s.ByParam(%[2]q)`, pkg, param))
	}
}

// Exchange is one request in its framework. An adapter implements it, and decides only what its
// framework's errors and delayed statuses mean for the rule for success.
//
// Released modules implement it, so it can get neither a method nor a parameter. Ask for more through
// a small optional interface, such as lenientReader. Reading a request's header needs one, because
// fiber's *http.Request is a stand-in that lacks most headers.
type Exchange interface {
	RequestReader

	// Route returns the method and pattern that the request matched, or "" outside a router.
	Route() string

	// Attach makes r the framework's request, and sends what the handler writes through rec.
	//
	// It is the place to set a header of the response, with rec.Writer().Header().Set except in fiber.
	// That header is stored and replayed like the handler's own. Attach also runs for a request that
	// fails open and so has no lock, which admit.BypassOf(r.Context()) reports.
	Attach(rec *Recorder, r *http.Request)
	// Run runs the handler and returns the error that it ended with.
	Run() error
	// Accepts returns the result of the user's WithSuccess. ok is false if there is none.
	Accepts(err error) (accepted, ok bool)
	// Render writes the response for an accepted error, if the framework allows that here.
	Render(err error)
	// Detach undoes Attach. It is also called after a panic.
	Detach()
}

// Serve runs the handler of x under the lock. If it returns a Rejection, the adapter still has to
// respond; see [Settings.WriteReplay] and httplock.RefusalOf.
func (s *Settings) Serve(w http.ResponseWriter, r *http.Request, x Exchange) *admit.Rejection {
	// Read these first: after a slow body, key function or wait, a pooled context and its writer may
	// serve another request.
	connection := reqbody.FindConnection(w)
	var route string
	if s.PerRoute || s.HasCooldown() {
		route = x.Route()
	}

	var res reqbody.Reservation
	defer res.Release()

	request, err := s.readRequest(connection, r, x, &res)
	if err == nil && request.Key != "" {
		request.Operation, err = s.operation(r, route)
	}
	if passer, ok := passerFor(x, err); ok {
		passer.Pass(w, r.WithContext(s.Pass(r.Context()).Context()))
		return nil
	}
	if err != nil {
		return s.RefuseKey(r.Context(), err)
	}

	admission, rejection := s.Enter(r.Context(), request)
	res.Release() // only a request that waits counts against the budget
	if rejection != nil {
		discardBeforeReplay(w, r, x, rejection)
		return rejection
	}
	return s.serveAdmitted(w, connection, r, x, admission)
}

// serveAdmitted runs the handler and releases the admission.
//
// A value that Serve finds for each request, such as the time spent in Enter, can reach Attach only in
// the context. Wrap ctx with context.WithValue if the option needs it, and export a function that
// reads the value from r.Context().
func (s *Settings) serveAdmitted(w, connection http.ResponseWriter, r *http.Request, x Exchange, admission *admit.Admission) *admit.Rejection {
	ctx := admission.Context()
	rec := response.Record(w, r, s.Detaches())
	if s.Replay > 0 && s.MaxReplay > 0 {
		rec.Capture(ctx, r, s.MaxReplay)
	}
	defer rec.Finish() // after Release, so that the client's next request finds the key released
	defer admission.Release()

	inner := r
	if ctx != r.Context() {
		var done func()
		inner = r.WithContext(ctx)
		inner.Body, done = reqbody.LimitReadRate(connection, r)
		defer done()
	}

	x.Attach(rec.Recorder, inner)
	defer x.Detach()
	return run(admission, rec, x)
}
