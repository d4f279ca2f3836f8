package extract

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

func TestForm_ParsedByOuterMiddleware(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/?q=query", strings.NewReader("f=body&g=1"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	if err := r.ParseForm(); err != nil {
		t.Fatal(err)
	}
	if got, err := Form("f")(r); got != "body" || err != nil {
		t.Errorf("Form returned %q, %v; want the value body", got, err)
	}
}

func TestForm_ChangedByOuterMiddleware(t *testing.T) {
	const body = "f=+7+"
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if err := r.ParseForm(); err != nil {
		t.Fatal(err)
	}
	r.Form.Set("f", "7")
	r.PostForm.Set("f", "7")
	r.Body = io.NopCloser(strings.NewReader(body))

	if got, err := Form("f")(r); got != "7" || err != nil {
		t.Errorf("Form returned %q, %v; want the changed value 7", got, err)
	}
}

// No framework fills a query parameter's variable from these bodies.
func TestQuery_BodyThatIsNotBound(t *testing.T) {
	for _, c := range []struct{ method, contentType, body string }{
		{http.MethodPatch, "application/merge-patch+json", `{"name":"new"}`},
		{http.MethodPost, "application/geo+json", "\x1f\x8b\x08"},
		{http.MethodPost, "application/soap+xml", "<r><name>new</name></r>"},
		{http.MethodPost, "Application/YAML", "name: new"},
		{http.MethodPost, "application/json", `[{"name":"new"},`},
		{http.MethodDelete, "application/x-www-form-urlencoded", "name=new"},
	} {
		r := httptest.NewRequest(c.method, "/?name=old", strings.NewReader(c.body))
		r.Header.Set("Content-Type", c.contentType)
		if got, err := Query("name")(r); got != "old" || err != nil {
			t.Errorf("%+v: Query returned %q, %v; want the value old", c, got, err)
		}
	}
}

func TestKeys_ManyXMLAttributes(t *testing.T) {
	key := func(body string) (string, error) {
		r := httptest.NewRequest(http.MethodPost, "/?order=42", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/xml")
		return Query("order")(r)
	}

	start := "<r" + strings.Repeat(` a=">"`, 2*maxFields)
	if got, err := key(start + ` order="42"/>`); got != "42" {
		t.Errorf("the same order: got %q, %v; want 42", got, err)
	}
	if got, err := key(start + ` order="43"/>`); reasonOf(err) != admit.BadKey {
		t.Errorf("another order: got %q, %v; want the reason BadKey", got, err)
	}
}
