package admit

import (
	"context"
	"testing"
)

var (
	payment = Request{Key: "order:42", Operation: "pay"}
	// paymentKeys are the keys that payment takes under a cooldown.
	paymentKeys = []string{"pay order:42", "order:42"}
)

// admitted stands for the Reason of a request that is not rejected.
const admitted Reason = 0

// mustEnter returns an admission that the test must release.
func mustEnter(t *testing.T, ctx context.Context, g *Guard, r Request) *Admission {
	t.Helper()
	admission, rejection := g.Enter(ctx, r)
	if rejection != nil {
		t.Fatalf("Enter was rejected: %v", rejection)
	}
	return admission
}

// enter returns an admission that is released when the test ends.
func enter(t *testing.T, ctx context.Context, g *Guard, r Request) *Admission {
	t.Helper()
	admission := mustEnter(t, ctx, g, r)
	t.Cleanup(admission.Release)
	return admission
}

// wantReason sends r to a handler that fails, and checks why it is rejected.
func wantReason(t *testing.T, when string, g *Guard, r Request, want Reason) {
	t.Helper()
	admission, rejection := g.Enter(t.Context(), r)
	if rejection == nil {
		admission.Release()
	}

	switch {
	case rejection == nil && want != admitted:
		t.Errorf("%s: the request was admitted, want %q", when, want)
	case rejection != nil && want == admitted:
		t.Errorf("%s: the request got %q, want it to be admitted", when, rejection.Reason)
	case rejection != nil && rejection.Reason != want:
		t.Errorf("%s: the request got %q, want %q", when, rejection.Reason, want)
	}
}
