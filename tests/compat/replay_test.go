package compat

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The scenarios of TestSideBySide in which one release reads a result that the other has stored.

func testOnce(t *testing.T, _ deployment, a, b *peer, key string) {
	const want = "first <receipt> 4611686018427387905"

	first := a.want(t, "ok", "once", request{Key: key, Value: "first <receipt>"})
	second := b.want(t, "ok", "once", request{Key: key, Value: "second receipt", Wait: longWait})
	if first.Value != want || second.Value != want {
		t.Errorf("got %q and %q, want %q twice", first.Value, second.Value, want)
	}
}

// An httpCall is a request in which KEY stands for a key that is unique to the test.
type httpCall struct{ target, contentType, body string }

type httpResult struct {
	status int
	header http.Header
	body   string
}

func (c httpCall) send(t *testing.T, url, key string) httpResult {
	t.Helper()

	withKey := strings.NewReplacer("KEY", key).Replace
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+withKey(c.target), strings.NewReader(withKey(c.body)))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", c.contentType)
	req.Header.Set("Idempotency-Key", key)

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return httpResult{resp.StatusCode, resp.Header, string(body)}
}

// retry repeats the call while the key is busy. 48eb7b7 can respond before it has stored the response.
func (c httpCall) retry(t *testing.T, url, key string) (result httpResult) {
	t.Helper()

	testwait.Until(t, "the first request has released its lock", func() bool {
		result = c.send(t, url, key)
		return result.status != http.StatusConflict || strings.Contains(result.body, "completed")
	})
	return result
}

func testHTTPReplay(t *testing.T, _ deployment, a, b *peer, key string) {
	const multipartBody = "--b\r\nContent-Disposition: form-data; name=\"order\"\r\n\r\nKEY\r\n" +
		"--b\r\nContent-Disposition: form-data; name=\"scan\"; filename=\"scan.txt\"\r\n\r\ntext\r\n--b--\r\n"

	for name, call := range map[string]httpCall{
		"header":    {"/header?b=2&a=1", "application/json", `{"amount": 5}`},
		"empty":     {"/header", "text/plain", ""},
		"param":     {"/param/KEY", "application/json", `{"amount": 5}`},
		"route":     {"/route/KEY", "application/json", `{"amount": 5}`},
		"json":      {"/json", "application/json", `{"order": {"id": "KEY"}}`},
		"form":      {"/form", "application/x-www-form-urlencoded", "order=KEY&note=a+b"},
		"multipart": {"/form", "multipart/form-data; boundary=b", multipartBody},
		"body":      {"/body", "text/plain", "KEY"},
		"join":      {"/join?user=a:b%20c&order=KEY", "text/plain", ""},
	} {
		first, second := call.send(t, a.url, key+name), call.retry(t, b.url, key+name)
		if first.status != http.StatusCreated || second.status != first.status || second.body != first.body {
			t.Errorf("%s: got %d %q, then %d %q", name, first.status, first.body, second.status, second.body)
		}
		for _, header := range []string{"Content-Type", "X-Made-By"} {
			if !slices.Equal(second.header[header], first.header[header]) {
				t.Errorf("%s: %s is replayed as %q, want %q", name, header, second.header[header], first.header[header])
			}
		}
		if second.header.Get("Idempotency-Replayed") != "true" {
			t.Errorf("%s: the response is not marked as replayed", name)
		}
	}

	otherAmount := httpCall{"/param/KEY", "application/json", `{"amount": 5000}`}
	if got := otherAmount.send(t, b.url, key+"param"); got.status != http.StatusUnprocessableEntity {
		t.Errorf("another body under the same key: got %d %q, want 422", got.status, got.body)
	}
}

func testHTTPCooldown(t *testing.T, _ deployment, a, b *peer, key string) {
	call := httpCall{"/cooldown/KEY", "text/plain", ""}

	first, second := call.send(t, a.url, key), call.retry(t, b.url, key)
	if first.status != http.StatusCreated || second.status != http.StatusConflict {
		t.Errorf("got %d, then %d %q; want 201, then 409", first.status, second.status, second.body)
	}
}

func testGRPCReplay(t *testing.T, _ deployment, a, b *peer, key string) {
	pay := func(p *peer) (madeBy string, replayed bool) {
		addr := p.want(t, "ok", "grpc-address", request{}).Value
		conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		var reply wrapperspb.StringValue
		var header metadata.MD
		if err := conn.Invoke(t.Context(), "/shop.Shop/Pay", wrapperspb.String(key), &reply, grpc.Header(&header)); err != nil {
			t.Fatalf("calling Pay on %s: %v", p.name, err)
		}
		return reply.GetValue(), len(header.Get("idempotency-replayed")) > 0
	}

	if madeBy, replayed := pay(a); madeBy != a.name || replayed {
		t.Errorf("first call: made by %q, replayed %v", madeBy, replayed)
	}
	if madeBy, replayed := pay(b); madeBy != a.name || !replayed {
		t.Errorf("second call: made by %q, replayed %v", madeBy, replayed)
	}
}
