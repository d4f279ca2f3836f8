package admit

import "context"

// The bits of Admission.marks. They are never cleared, so their order does not matter.
const (
	markFailed uint32 = 1 << iota
	markDone
)

// MarkFailed makes the request a failure for every admission that ctx runs under.
func MarkFailed(ctx context.Context) { mark(ctx, markFailed) }

// MarkDone makes every admission that ctx runs under keep its key, whatever the handler does next.
func MarkDone(ctx context.Context) { mark(ctx, markDone) }

// mark has no effect on an admission that was released, because only Release reads the marks.
func mark(ctx context.Context, bit uint32) {
	for a := findAdmission(ctx); a != nil; a = admissionOf(a.outer) {
		a.marks.Or(bit)
	}
}

// unwrappers is written only while packages are initialized.
var unwrappers []func(context.Context) context.Context

// RegisterUnwrapper is for the init function of an adapter whose framework has a context type that
// hides the request's context. unwrap returns a context that ctx hides, or nil for any other ctx.
// The marks of all adapters then work with that type. Unwrappers are tried in order.
func RegisterUnwrapper(unwrap func(ctx context.Context) context.Context) {
	unwrappers = append(unwrappers, unwrap)
}

// findAdmission is admissionOf for a ctx that may be a framework's own.
func findAdmission(ctx context.Context) *Admission {
	if a := admissionOf(ctx); a != nil {
		return a
	}
	for _, unwrap := range unwrappers {
		if hidden := unwrap(ctx); hidden != nil {
			if a := admissionOf(hidden); a != nil {
				return a
			}
		}
	}
	return nil
}

// revealAdmission returns ctx with the admission that a framework's context hides in it, if there is
// one. A new admission under ctx then passes its marks on to that one.
func revealAdmission(ctx context.Context) context.Context {
	if a := findAdmission(ctx); a != nil && admissionOf(ctx) == nil {
		return context.WithValue(ctx, admissionKey{}, a)
	}
	return ctx
}

// markedOutcome returns the outcome that Release records, and reports whether MarkDone was called.
func (a *Admission) markedOutcome() (outcome Outcome, isDone bool) {
	switch marks := a.marks.Load(); {
	case marks == 0:
		return a.outcome, false
	case marks == markFailed:
		return Failure, false
	case marks == markDone && a.outcome == Success:
		return Success, true
	default:
		// The work must not run again, and the response is not one to replay.
		return SuccessWithoutResponse, true
	}
}
