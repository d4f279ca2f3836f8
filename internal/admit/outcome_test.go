package admit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestConclude(t *testing.T) {
	whole, partial := func() []byte { return []byte("response") }, func() []byte { return nil }
	declined, mismatch := errors.New("declined"), fmt.Errorf("pay: %w", ErrMismatch)

	for _, c := range []struct {
		name              string
		report            Report
		expired, rejected bool
		want              Outcome
		reason            Reason
	}{
		{name: "whole", report: Report{Reply: OKReply, Accepted: true, Encode: whole}, want: Success},
		{name: "partial", report: Report{Reply: OKReply, Accepted: true, Encode: partial}, want: SuccessWithoutResponse},
		{name: "no encoder", report: Report{Reply: OKReply, Accepted: true}, want: SuccessWithoutResponse},
		{name: "not accepted", report: Report{Reply: OKReply, Encode: whole}},
		{name: "accepted error", report: Report{Err: declined, Accepted: true, Encode: whole}, want: Success},
		{name: "silent", report: Report{Accepted: true, Encode: whole}, want: Success},
		{name: "silent after the deadline", report: Report{Accepted: true, Encode: whole}, expired: true},
		{name: "returns the deadline", report: Report{Err: context.DeadlineExceeded, Accepted: true}, expired: true},
		{name: "responds after the deadline", report: Report{Reply: OKReply, Accepted: true, Encode: whole}, expired: true, want: Success},
		{name: "lost", report: Report{Err: core.ErrLost, Accepted: true}, reason: LeaseLost},
		{name: "mismatch", report: Report{Err: mismatch, Accepted: true}, reason: Mismatch},
		{name: "mismatch already marked", report: Report{Err: mismatch, Accepted: true}, rejected: true, reason: Mismatch},
		{name: "mismatch with its own response", report: Report{Reply: OtherReply, Err: mismatch, Accepted: true}},
		{name: "inner rejection returned", report: Report{Err: core.ErrLost, InnerRejection: true, Accepted: true}},
		{name: "inner rejection redirected", report: Report{Reply: OtherReply, Accepted: true}, rejected: true},
		{name: "inner rejection acknowledged", report: Report{Reply: OKReply, Accepted: true, Encode: whole}, rejected: true, want: Success},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				admission := enter(t, ctx, &Guard{Locker: locktest.New(t), Replay: time.Hour}, Request{Key: "k"})
				if c.expired {
					<-admission.Context().Done()
				}
				if c.rejected {
					MarkRejected(admission.Context())
				}

				var reason Reason
				if rejection := admission.Conclude(c.report); rejection != nil {
					reason = rejection.Reason
				}
				if admission.outcome != c.want || reason != c.reason {
					t.Errorf("outcome %d, rejection %q; want %d, %q", admission.outcome, reason, c.want, c.reason)
				}
			})
		})
	}
}

func TestEnter_OnlyTheServersDeadlineEndsADetachedHandler(t *testing.T) {
	for clientTimeout, ends := range map[time.Duration]bool{time.Second: false, 2 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			request := Request{Key: "k", ClientDeadline: time.Now().Add(clientTimeout)}
			admission := enter(t, ctx, &Guard{Locker: locktest.New(t), Detached: true}, request)

			time.Sleep(3 * time.Second)
			if err := admission.Context().Err(); (err != nil) != ends {
				t.Errorf("deadline after 1s, the client's after %v: the handler's context has %v; want it ended: %v", clientTimeout, err, ends)
			}
		})
	}
}

func TestEnter_ClientDeadlineEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Guard{Locker: locktest.New(t, core.WithWait(time.Hour)), Detached: true}
		enter(t, t.Context(), g, Request{Key: "k"})

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		deadline, _ := ctx.Deadline()
		if _, rejection := g.Enter(ctx, Request{Key: "k", ClientDeadline: deadline}); rejection == nil || rejection.Reason != Deadline {
			t.Errorf("%v, want %v", rejection, Deadline)
		}
	})
}

func TestSubmissionOf(t *testing.T) {
	locks := locktest.New(t, core.WithPrefix("shop:"))
	request := Request{Key: "key:1", Operation: "POST /pay", Fingerprint: "f"}

	for key, outer := range map[string]*Guard{
		"key:1":           {Locker: locks, Replay: time.Hour},
		"POST /pay key:1": {Locker: locks, Replay: time.Hour, PerRoute: true},
	} {
		ctx := enter(t, t.Context(), outer, request).Context()
		inner := enter(t, ctx, &Guard{Locker: locks}, Request{Key: "order of " + key})
		if got, want := SubmissionOf(inner.Context()), (Submission{key, "f", time.Hour}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}

	plain := enter(t, t.Context(), &Guard{Locker: locks, Cooldown: time.Hour}, Request{Key: "order:1", Operation: "pay"})
	if got := SubmissionOf(plain.Context()); got != (Submission{}) {
		t.Errorf("without replay: the submission is %+v, want none", got)
	}
}

// A third lock rejects the request, and its error handler responds with 303.
func TestMarkRejected_ReachesEveryAdmission(t *testing.T) {
	locks, submission := locktest.New(t), Request{Key: "submission"}
	replay, cooldown := &Guard{Locker: locks, Replay: time.Hour}, &Guard{Locker: locks, Cooldown: time.Hour}
	outer := mustEnter(t, t.Context(), replay, submission)
	inner := mustEnter(t, outer.Context(), cooldown, payment)

	MarkRejected(inner.Context())
	for _, admission := range []*Admission{inner, outer} {
		admission.Conclude(Report{Reply: OtherReply, Accepted: true})
		admission.Release()
	}

	wantReason(t, "the retry at the outer lock", replay, submission, admitted)
	wantReason(t, "the retry at the inner lock", cooldown, payment, admitted)
}

func TestEnter_ResponseBelongsToTheCorrectedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Guard{Locker: locktest.New(t), Replay: time.Hour}
		failed, corrected := Request{Key: "k", Fingerprint: "failed"}, Request{Key: "k", Fingerprint: "corrected"}
		concludeAndRelease(mustEnter(t, t.Context(), g, failed), false, []byte("declined"))
		concludeAndRelease(mustEnter(t, t.Context(), g, corrected), true, []byte("paid"))

		if _, got := g.Enter(t.Context(), corrected); got == nil || string(got.Stored) != "paid" {
			t.Errorf("the retry of the corrected request got %+v, want its response", got)
		}
		if _, got := g.Enter(t.Context(), failed); got == nil || got.Reason != Mismatch || got.Stored != nil {
			t.Errorf("the retry of the failed request got %+v, want a mismatch without a response", got)
		}
	})
}
