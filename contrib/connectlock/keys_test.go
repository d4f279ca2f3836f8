package connectlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// keyRecorder is a Locker that remembers the last key.
type keyRecorder struct{ key string }

func (r *keyRecorder) Acquire(_ context.Context, key string, _ ...core.Option) (*core.Lease, error) {
	r.key = key
	return nil, nil
}

func TestKeys_Header(t *testing.T) {
	for _, c := range []struct {
		name   string
		values []string
		want   string // the key, or the message of the rejection
	}{
		{"Idempotency-Key", []string{"a:1"}, `idempotency-key:a\:1`},
		{"idempotency-key", []string{`"a"`, "a"}, "idempotency-key:a"},
		{"X-Order", []string{"1", "2"}, `header "x-order" is given more than once with different values`},
		{"X-Order", nil, `header "x-order" is missing or empty`},
		{"X-Order", []string{strings.Repeat("7", 5000)}, "the key is longer than 4096 bytes"},
		{"Order-Bin", []string{"NDI", "NDI="}, "order-bin:42"},
		{"Order-Bin", []string{"4 2"}, `header "order-bin" is not valid base64`},
	} {
		var locker keyRecorder
		s := startShop(t)
		s.handleUnary(methodPay, func(context.Context, *request) (*response, error) { return newResponse(locker.key), nil },
			connectlock.NewInterceptor(connectlock.Header(c.name), connectlock.WithLocker(&locker)))

		req := newRequest("")
		req.Header()[http.CanonicalHeaderKey(c.name)] = c.values
		resp, err := s.client(methodPay).CallUnary(t.Context(), req)
		if err == nil && resp.Msg.Value != c.want || err != nil && err.Error() != "invalid_argument: "+c.want {
			t.Errorf("%s %.20q: got %v, %v; want %q", c.name, c.values, resp, err, c.want)
		}
	}
}

// For generated requests in every encoding, the key is the value that the handler reads, and a
// request from which the handler reads a value is never rejected.
func TestKeys_FieldMatchesHandler(t *testing.T) {
	t.Parallel()
	var locker keyRecorder
	var read string
	handle := func(_ context.Context, req *connect.Request[apipb.Api]) (*response, error) {
		read = req.Msg.GetSourceContext().GetFileName()
		return newResponse(""), nil
	}
	allowGet := connect.WithIdempotency(connect.IdempotencyNoSideEffects)
	lock := connectlock.NewInterceptor(connectlock.Named("order", connectlock.Field("source_context.file_name")), connectlock.WithLocker(&locker))
	unlocked := connect.NewUnaryHandler(methodPay, handle, allowGet)
	locked := connect.NewUnaryHandler(methodPay, handle, allowGet, connect.WithInterceptors(lock))

	random := rand.New(rand.NewPCG(1, 2))
	admitted, rejected := 0, 0
	for range 1000 {
		newHTTPRequest, description := generateRequest(random)
		serve := func(h http.Handler) string {
			read, locker.key = "", ""

			h.ServeHTTP(httptest.NewRecorder(), newHTTPRequest())
			return read
		}

		want := serve(unlocked)
		got := serve(locked)
		switch {
		case want == "" && locker.key == "":
			rejected++
		case got == want && locker.key == admit.Key("order", want):
			admitted++
		default:
			t.Fatalf("%s: the handler reads %q, under the lock %q, and the key is %q; want the same value and its key, or neither a value nor a key",
				description, want, got, locker.key)
		}
	}
	if admitted < 200 || rejected < 200 {
		t.Errorf("%d requests were admitted and %d rejected, want many of each", admitted, rejected)
	}
}

// generateRequest returns a request that names up to three orders, in a random protocol and encoding.
func generateRequest(random *rand.Rand) (newHTTPRequest func() *http.Request, description string) {
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	field := func(number protowire.Number, value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
	}

	var binary []byte
	var members []string
	for range random.IntN(4) {
		value := pick("42", "42", "7", "", "a:b", "{x}", "é", " 42")
		binary = append(binary, field(protowire.Number(pick("\x05", "\x05", "\x01", "\x63")[0]), field(1, []byte(value)))...)
		members = append(members, fmt.Sprintf(`"%s":%s`,
			pick("sourceContext", "source_context", `source\u005fcontext`, "SourceContext", "unknown"),
			fmt.Sprintf(pick(`{"fileName":%q}`, `{"file_name":%q}`, `{"file_name":%q,"other":1}`, `{"file_name":[%q]}`), value)))
	}

	codec, body := pick("proto", "json"), string(binary)
	if codec == "json" {
		body = "{" + strings.Join(members, ",") + "}"
	}
	method, target, contentType := http.MethodPost, methodPay, "application/"+codec
	switch protocol := pick("connect", "get", "grpc", "grpc-web"); protocol {
	case "get":
		method, target, body = http.MethodGet, methodPay+"?encoding="+codec+"&message="+url.QueryEscape(body), ""
	case "grpc", "grpc-web":
		contentType = "application/" + protocol + "+" + codec
		body = string([]byte{0, 0, 0, byte(len(body) >> 8), byte(len(body))}) + body
	}

	return func() *http.Request {
		r := httptest.NewRequest(method, target, strings.NewReader(body))
		r.Header.Set("Content-Type", contentType)
		return r
	}, fmt.Sprintf("%s %s %s %q", method, target, contentType, body)
}

func TestKeys_InvalidArgumentsPanic(t *testing.T) {
	for want, mistake := range map[string]func(){
		"connectlock.NewInterceptor":      func() { connectlock.NewInterceptor(nil) },
		`connectlock: Header("a b")`:      func() { connectlock.Header("a b") },
		`connectlock: Field("order..id")`: func() { connectlock.Field("order..id") },
		`connectlock: WithMethods("Pay")`: func() { connectlock.WithMethods("Pay") },
		"connectlock: WithOwnerSecret":    func() { connectlock.WithOwnerSecret([]byte("short")) },
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("the panic is %q, want it to contain %q", got, want)
				}
			}()
			mistake()
		})
	}
}

func TestKeys_CustomErrorIsLogged(t *testing.T) {
	log := logtest.Capture(t)
	failing := func(context.Context, any) (string, error) { return "", errors.New("no session store") }
	s := startShop(t)
	s.handleUnary(methodPay, func(context.Context, *request) (*response, error) { return newResponse("paid"), nil },
		connectlock.NewInterceptor(connectlock.Named("user", failing), connectlock.WithLocker(new(keyRecorder))))

	for range 3 {
		_, err := s.client(methodPay).CallUnary(t.Context(), newRequest("42"))
		if connect.CodeOf(err) != connect.CodeInvalidArgument || strings.Contains(err.Error(), "session") {
			t.Errorf("got %v, want INVALID_ARGUMENT without the cause", err)
		}
	}
	if strings.Count(log.String(), "no session store") != 1 {
		t.Errorf("want one line with the cause, got\n%s", log)
	}
}
