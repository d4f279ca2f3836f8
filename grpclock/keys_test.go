package grpclock_test

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func text(v string) *wrapperspb.StringValue { return wrapperspb.String(v) }

func incoming(pairs ...string) context.Context {
	return metadata.NewIncomingContext(context.Background(), metadata.Pairs(pairs...))
}

func TestKeys_Metadata(t *testing.T) {
	for _, c := range []struct {
		ctx  context.Context
		want string // empty if rejected
	}{
		{incoming("idempotency-key", "a"), "idempotency-key:a"},
		{incoming("Idempotency-Key", "{a}"), `idempotency-key:\(a\)`},
		{incoming("idempotency-key", `"a"`), "idempotency-key:a"}, // quoted, as in the IETF draft
		{incoming("idempotency-key", `"a`), ""},
		{incoming("idempotency-key", `""`), ""},
		{incoming("idempotency-key", "a:b"), `idempotency-key:a\:b`},
		{incoming("idempotency-key", ""), ""},
		{incoming("idempotency-key", "a", "idempotency-key", `"a"`), "idempotency-key:a"},
		{incoming("idempotency-key", "a", "idempotency-key", "b"), ""},
		{incoming("other", "a"), ""},
		{context.Background(), ""},
	} {
		got, err := grpclock.Metadata("Idempotency-Key")(c.ctx, nil)
		if got != c.want || (c.want == "") != errors.Is(err, core.ErrInvalidKey) {
			t.Errorf("got %q, %v; want %q", got, err, c.want)
		}
	}
}

func TestKeys_Named(t *testing.T) {
	mine := func(context.Context, any) (string, error) { return "tenant:7{x}", nil }
	nothing := func(context.Context, any) (string, error) { return "", nil }
	ctx := incoming("user", "7")
	for _, c := range []struct {
		key  grpclock.KeyFunc
		want string
	}{
		{grpclock.Named("order", grpclock.Field("value")), "order:42"},
		{grpclock.Named("a", grpclock.Named("b", grpclock.Field("value"))), "a:42"},
		{grpclock.Named("who", grpclock.Metadata("user")), "who:7"},
		{grpclock.Named("order", mine), `order:tenant\:7\(x\)`},
		{grpclock.Named("order", nothing), ""},
		{grpclock.Join(grpclock.Metadata("user"), nothing), ""},
		{grpclock.Join(grpclock.Metadata("user"), grpclock.Metadata("absent")), ""},
		{grpclock.Join(grpclock.Metadata("user"), grpclock.Field("value")), `user\:7:value\:42`},
		{grpclock.Named("order", grpclock.Join(mine)), `order:tenant\:7\(x\)`},
	} {
		got, err := c.key(ctx, text("42"))
		if got != c.want || (c.want == "") != errors.Is(err, core.ErrInvalidKey) {
			t.Errorf("got %q, %v; want %q", got, err, c.want)
		}
	}
}

// ("a:b", "c") and ("a", "b:c") are different keys.
func TestKeys_JoinIsUnambiguous(t *testing.T) {
	key := grpclock.Join(grpclock.Metadata("x"), grpclock.Metadata("y"))
	one, _ := key(incoming("x", "a:b", "y", "c"), nil)
	two, _ := key(incoming("x", "a", "y", "b:c"), nil)
	if one == two || one == "" {
		t.Fatalf("two requests have the keys %q and %q, want different keys, the first not empty", one, two)
	}
}

func TestKeys_FieldInAllSyntaxes(t *testing.T) {
	key := grpclock.Named("order", grpclock.Field("order.id"))
	for _, syntax := range syntaxes {
		if got, err := key(context.Background(), payRequest(t, shopFile(syntax), order("42"))); got != "order:42" {
			t.Errorf("%s: got the key %q, %v; want order:42", syntax, got, err)
		}
	}
}

func TestKeys_InvalidArgumentsPanic(t *testing.T) {
	key := grpclock.Field("id")
	for name, mistake := range map[string]func(){
		"nil key":           func() { grpclock.UnaryServerInterceptor(nil) },
		"nil stream key":    func() { grpclock.StreamServerInterceptor(nil) },
		"empty field":       func() { grpclock.Field("") },
		"empty segment":     func() { grpclock.Field("order..id") },
		"no field name":     func() { grpclock.Field("order[0]") },
		"empty metadata":    func() { grpclock.Metadata("") },
		"no metadata name":  func() { grpclock.Metadata("a b") },
		"empty name":        func() { grpclock.Named("", key) },
		"named nil":         func() { grpclock.Named("a", nil) },
		"int of a join":     func() { grpclock.Int(grpclock.Join(key, key)) },
		"nil uuid":          func() { grpclock.UUID(nil) },
		"nil fingerprint":   func() { grpclock.WithFingerprint(nil) },
		"join of none":      func() { grpclock.Join() },
		"join of nil":       func() { grpclock.Join(key, nil) },
		"per no method":     func() { grpclock.PerMethod(nil) },
		"per method nil":    func() { grpclock.PerMethod(map[string]grpclock.KeyFunc{methodPay: nil}) },
		"per method w/o /":  func() { grpclock.PerMethod(map[string]grpclock.KeyFunc{"shop.Orders/Pay": key}) },
		"no methods":        func() { grpclock.WithMethods() },
		"method name alone": func() { grpclock.WithMethods("Pay") },
		"no service":        func() { grpclock.WithMethods("//Pay") },
		"service":           func() { grpclock.WithMethods("/shop.Orders/") },
		"deep method":       func() { grpclock.WithMethods("/shop/Orders/Pay") },
		"nil locker":        func() { grpclock.WithLocker(nil) },
		"negative cooldown": func() { grpclock.WithCooldown(-time.Second) },
		"a short replay":    func() { grpclock.WithReplay(time.Second) },
		"endless replay":    func() { grpclock.WithReplay(32 * 24 * time.Hour) },
		"negative replay":   func() { grpclock.WithMaxReplay(-1) },
		"endless cooldown":  func() { grpclock.WithCooldown(32 * 24 * time.Hour) },
		"negative delay":    func() { grpclock.WithRetryAfter(-time.Second) },
		"nil success":       func() { grpclock.WithSuccess(nil) },
		"short secret":      func() { grpclock.WithOwnerSecret(make([]byte, 15)) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Fatal("no panic")
				}
			}()
			mistake()
		})
	}
}

func TestKeys_Canonical(t *testing.T) {
	const uuid = "8e03978e-40d5-43e8-bc93-6894a57f9324"
	field := grpclock.Field("value")
	custom := func(_ context.Context, req any) (string, error) { return req.(*wrapperspb.StringValue).Value, nil }
	for _, c := range []struct {
		key         grpclock.KeyFunc
		value, want string // want is empty if the value is rejected
	}{
		{grpclock.Int(field), "042", "value:42"},
		{grpclock.Int(field), "-0", "value:0"},
		{grpclock.Int(field), "+123456789012345678901234567890", "value:123456789012345678901234567890"},
		{grpclock.Int(field), "4.2", ""},
		{grpclock.Int(field), "7:42", ""},
		{grpclock.Int(field), "", ""},
		{grpclock.Int(grpclock.Metadata("id")), "+42", "id:42"},
		{grpclock.Named("order", grpclock.Int(field)), "+42", "order:42"},
		{grpclock.Int(grpclock.Named("shop:order", field)), "+42", "shop:order:42"},
		{grpclock.Int(custom), "order:042", "order:42"},
		{grpclock.Named("order", grpclock.Int(custom)), "042", "order:42"},
		{grpclock.UUID(field), "{8E03978E-40D5-43E8-BC93-6894A57F9324}", "value:" + uuid},
		{grpclock.UUID(field), "urn:uuid:" + uuid, "value:" + uuid},
		{grpclock.UUID(field), "8e03978e40d543e8bc936894a57f9324", "value:" + uuid},
		{grpclock.UUID(field), uuid[1:], ""},
	} {
		got, err := c.key(incoming("id", c.value), text(c.value))
		if got != c.want || (c.want == "") != errors.Is(err, core.ErrInvalidKey) {
			t.Errorf("%q: got %q, %v; want %q", c.value, got, err, c.want)
		}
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

func TestKeys_OptionalValues(t *testing.T) {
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
			t.Errorf("%s without its value: got %s, and user was called: %v; want the request to pass without that call", test.want, got, isCalled)
		}
	}

	if got := lockedKey(t, optional(grpclock.Field("coupon")), `{}`); got != "misuse" {
		t.Errorf("an undeclared field: got %s, want misuse", got)
	}
}

func TestKeys_OptionalFingerprint(t *testing.T) {
	shop := startShop(t, handlers{}, byOrder, grpclock.WithLocker(locktest.New(t)), waitForLock, grpclock.WithReplay(time.Hour),
		grpclock.WithFingerprint(grpclock.Optional(grpclock.Metadata("digest"))))

	for _, isRetry := range []bool{false, true} {
		if _, replayed, err := shop.callForText(t.Context(), methodPay, order("42")); err != nil || replayed != isRetry {
			t.Fatalf("got %v, replayed: %v; want no error, replayed: %v", err, replayed, isRetry)
		}
	}
	wantStatus(t, shop.call(t.Context(), methodPay, `{"order":{"id":"42"},"card":"7"}`), codes.InvalidArgument, grpclock.ReasonMismatch)
}

func TestKeys_OptionalInStreams(t *testing.T) {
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

// Calls without a key must not share one lock.
func TestKeys_Invalid(t *testing.T) {
	ran := false
	s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { ran = true; return nil }},
		grpclock.Join(byOrder, grpclock.Metadata("tenant")), grpclock.WithLocker(locktest.New(t)))
	for text, call := range map[string]func() error{
		`field "order.id" is missing or empty`:  func() error { return s.call(withMetadata("tenant", "1"), methodPay, `{}`) },
		`metadata "tenant" is missing or empty`: func() error { return s.call(context.Background(), methodPay, order("1")) },
		"the key is longer than 4096 bytes": func() error {
			return s.call(withMetadata("tenant", strings.Repeat("7", 5000)), methodPay, order("1"))
		},
		`metadata "tenant" is given more than once with different values`: func() error {
			return s.call(withMetadata("tenant", "1", "tenant", "2"), methodPay, order("1"))
		},
	} {
		err := call()
		wantStatus(t, err, codes.InvalidArgument, grpclock.ReasonInvalidKey)
		if status.Convert(err).Message() != text {
			t.Errorf("message is %q, want %q", status.Convert(err).Message(), text)
		}
	}
	if ran {
		t.Fatal("the handler ran")
	}
}

func TestKeys_NamedSharesLockWithCoreAPI(t *testing.T) {
	locks := locktest.New(t)
	key := grpclock.Named("order", grpclock.Field("order.number"))
	s := startShop(t, handlers{}, key, grpclock.WithLocker(locks))
	holdKey(t, locks, "order:"+strconv.Itoa(42))
	wantStatus(t, s.call(context.Background(), methodPay, `{"order":{"number":"42"}}`), codes.Aborted, grpclock.ReasonBusy)
}

func TestKeys_NamedSharesLockAcrossMethods(t *testing.T) {
	locks := locktest.New(t)
	h, started, release := blockingHandler()
	byMethod := grpclock.PerMethod(map[string]grpclock.KeyFunc{
		methodPay:    grpclock.Named("order", byOrder),
		methodCancel: grpclock.Named("order", grpclock.Field("card")),
	})
	s := startShop(t, h, byMethod, grpclock.WithLocker(locks))
	done := callInBackground(func() error { return s.call(context.Background(), methodPay, order("42")) })
	await(t, started, "the start")
	wantStatus(t, s.call(context.Background(), methodCancel, `{"card":"42"}`), codes.Aborted, grpclock.ReasonBusy)
	close(release)
	if err := await(t, done, "the response"); err != nil {
		t.Fatal(err)
	}
}
