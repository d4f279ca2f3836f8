package grpclock_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	for name, adapter := range suiteAdapters {
		t.Run(name, func(t *testing.T) {
			adaptertest.RunContract(t, adaptertest.Contract{Adapter: adapter, MarkFailed: grpclock.MarkFailed, MarkDone: grpclock.MarkDone})
		})
	}
}

// lockedKey calls Pay under key. It returns the locked key, "passes", or the reason of a rejection.
func lockedKey(t *testing.T, key grpclock.KeyFunc, request string) string {
	locked := "passes"
	intercept := grpclock.UnaryServerInterceptor(key, grpclock.WithLocker(adaptertest.RecordingLocker(&locked)))
	_, err := intercept(t.Context(), payRequest(t, shopProto, request), &grpc.UnaryServerInfo{FullMethod: methodPay},
		func(context.Context, any) (any, error) { return nil, nil })
	if err != nil {
		return toResult(err).Reason.String()
	}
	return locked
}

func TestOptional_Keys(t *testing.T) {
	optional, card := grpclock.Optional, grpclock.Field("card")
	ownCard := func(_ context.Context, req any) (string, error) {
		m := req.(*dynamicpb.Message)
		return m.Get(m.Descriptor().Fields().ByName("card")).String(), nil
	}
	onPay := func(key grpclock.KeyFunc) grpclock.KeyFunc {
		return grpclock.PerMethod(map[string]grpclock.KeyFunc{methodPay: key})
	}
	isCalled := false
	user := func(context.Context, any) (string, error) { isCalled = true; return "ada", nil }

	for _, test := range []struct {
		key  grpclock.KeyFunc
		want string
	}{
		{optional(card), "card:042"},
		{optional(ownCard), "042"},
		{grpclock.Named("n", optional(ownCard)), "n:042"},
		{grpclock.Int(optional(card)), "card:42"},
		{optional(grpclock.Int(card)), "card:42"},
		{grpclock.Int(optional(onPay(ownCard))), "42"},
		{grpclock.UUID(optional(card)), "bad key"},
		{grpclock.Join(user, grpclock.Named("n", grpclock.Int(optional(card)))), `ada:n\:42`},
		{grpclock.Join(user, onPay(optional(card))), `ada:card\:042`},
		{grpclock.Join(user, grpclock.Join(user, optional(ownCard))), `ada:ada\:042`},
	} {
		if got := lockedKey(t, test.key, `{"card":"042"}`); got != test.want {
			t.Errorf("got %s, want %s", got, test.want)
		}
		isCalled = false
		if got := lockedKey(t, test.key, `{}`); got != "passes" || isCalled {
			t.Errorf("%s without its value: got %s, and user was called: %v", test.want, got, isCalled)
		}
	}

	if got := lockedKey(t, optional(grpclock.Field("coupon")), `{}`); got != "misuse" {
		t.Errorf("an undeclared field: got %s, want misuse", got)
	}
}

func TestOptional_Fingerprint(t *testing.T) {
	shop := startShop(t, handlers{}, byOrder, grpclock.WithLocker(locktest.New(t)), waitForLock, grpclock.WithReplay(time.Hour),
		grpclock.WithFingerprint(grpclock.Optional(grpclock.Metadata("digest"))))

	for _, isRetry := range []bool{false, true} {
		if _, replayed, err := shop.callForText(t.Context(), methodPay, order("42")); err != nil || replayed != isRetry {
			t.Fatalf("got %v, replayed: %v", err, replayed)
		}
	}
	wantStatus(t, shop.call(t.Context(), methodPay, `{"order":{"id":"42"},"card":"7"}`), codes.InvalidArgument, grpclock.ReasonMismatch)
}

func TestOptional_Streams(t *testing.T) {
	drain := handlers{stream: func(ss grpc.ServerStream) error {
		for {
			if err := receive(ss); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
		}
	}}
	optional := grpclock.Optional(byOrder)
	own := grpclock.Optional(func(ctx context.Context, req any) (string, error) { return byOrder(ctx, req.(*dynamicpb.Message)) })
	withCard := grpclock.Join(grpclock.Field("card"), optional)

	for name, test := range map[string]struct {
		key       grpclock.KeyFunc
		messages  []string
		isRefused bool
	}{
		"no key":                     {optional, []string{`{}`, `{}`}, false},
		"no message":                 {optional, nil, false},
		"no message, own function":   {own, nil, false},
		"a key in the first only":    {optional, []string{order("42"), `{}`}, false},
		"a key in the second only":   {optional, []string{`{}`, order("42")}, true},
		"a part in the second only":  {withCard, []string{`{"card":"7"}`, order("42")}, true},
		"another key in the second":  {optional, []string{order("42"), order("43")}, true},
		"absent metadata":            {grpclock.Join(grpclock.Optional(grpclock.Metadata("absent")), byOrder), []string{`{}`, order("42")}, false},
		"metadata, and then nothing": {grpclock.Join(grpclock.Optional(grpclock.Metadata("present")), byOrder), nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			shop := startShop(t, drain, test.key, grpclock.WithLocker(locktest.New(t)))
			stream := shop.openFollow(metadata.AppendToOutgoingContext(t.Context(), "present", "1"), test.messages...)
			if err := stream.CloseSend(); err != nil {
				t.Fatal(err)
			}

			if err := waitForEnd(stream); test.isRefused {
				wantStatus(t, err, codes.InvalidArgument, grpclock.ReasonInvalidKey)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}
