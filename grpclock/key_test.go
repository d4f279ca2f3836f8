package grpclock_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
)

func text(v string) *wrapperspb.StringValue { return wrapperspb.String(v) }

func incoming(pairs ...string) context.Context {
	return metadata.NewIncomingContext(context.Background(), metadata.Pairs(pairs...))
}

func TestMetadata(t *testing.T) {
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

func TestNamed(t *testing.T) {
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
func TestJoin_IsUnambiguous(t *testing.T) {
	key := grpclock.Join(grpclock.Metadata("x"), grpclock.Metadata("y"))
	one, _ := key(incoming("x", "a:b", "y", "c"), nil)
	two, _ := key(incoming("x", "a", "y", "b:c"), nil)
	if one == two || one == "" {
		t.Fatalf("%q is one key for two requests", one)
	}
}

func TestField_SameKeyInAllSyntaxes(t *testing.T) {
	key := grpclock.Named("order", grpclock.Field("order.id"))
	for _, syntax := range syntaxes {
		if got, err := key(context.Background(), payRequest(t, shopFile(syntax), order("42"))); got != "order:42" {
			t.Errorf("%s: %q, %v", syntax, got, err)
		}
	}
}

func TestInvalidArgumentsPanic(t *testing.T) {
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

func TestCanonicalKeys(t *testing.T) {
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
