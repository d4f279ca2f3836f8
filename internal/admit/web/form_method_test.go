package web

import (
	"io"
	"net/http"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/extract"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

const tokenForm = "order=42&token=a"

// net/http sets an empty PostForm for these methods, and leaves the body unread.
func TestForm_BodyOfOtherMethodsIsNotAParsedForm(t *testing.T) {
	for _, method := range []string{http.MethodGet, "QUERY", http.MethodDelete} {
		r := bodyRequest(formType, tokenForm)
		r.Method = method
		r.FormValue("csrf")
		if got, err := extract.Form("token")(r); reasonOf(err) != admit.BadKey {
			t.Errorf("%s: got the key %q, %v; want the reason BadKey", method, got, err)
		}

		drained := bodyRequest(formType, tokenForm)
		drained.Method = method
		drained.FormValue("csrf")
		_, _ = io.Copy(io.Discard, drained.Body)
		if got, err := defaultFingerprint(drained); reasonOf(err) != admit.Misuse {
			t.Errorf("%s with a consumed body: got the fingerprint %q, %v; want the reason Misuse", method, got, err)
		}
	}
}

// Old and new processes must agree on these values.
func TestForm_ValuesAreStableAcrossMethods(t *testing.T) {
	const wantHash = "c5d009b1961141ecde8f9de84710416903875295d6776c24cf032580e441d4d3"
	for _, c := range []struct {
		name                 string
		sent, overridden     string
		isBuffered           bool // by an outer lock, before the form was parsed
		wantKey, fingerprint string
	}{
		{"POST", "POST", "POST", false, "a", "c22d81bb0f85ee8694fa550ce4952cd8"},
		{"GET", "GET", "GET", false, "", "1558a27ade5d3f630148f97f6ed59f73"},
		{"QUERY", "QUERY", "QUERY", false, "", "c09fe250b17d34069b9ff49bcd01a5e9"},
		{"QUERY that gin has parsed", "POST", "QUERY", false, "a", "b0d9e54469575483e70c09d500bd21e4"},
		{"DELETE", "DELETE", "DELETE", false, "", "193f785e062c87cd7ebe6eb10a2e60ce"},
		{"overridden with PUT", "POST", "PUT", false, "a", "85c91c3488138a91aa0cdd6a65eee35f"},
		{"overridden with DELETE inside a lock", "POST", "DELETE", true, "a", "5fd8ce3ed11117addb4a2c99678179f2"},
	} {
		r := bodyRequest(formType, tokenForm)
		r.Method = c.sent
		if c.isBuffered {
			_, _ = reqbody.Bytes(r)
		}
		r.FormValue("_method")
		r.Method = c.overridden

		if got, _ := extract.Form("token")(r); got != c.wantKey {
			t.Errorf("%s: the key is %q, want %q", c.name, got, c.wantKey)
		}
		if got, err := BodyHash(r); got != wantHash {
			t.Errorf("%s: BodyHash returned %q, %v; want %q", c.name, got, err, wantHash)
		}
		if got, err := defaultFingerprint(r); got != c.fingerprint {
			t.Errorf("%s: the fingerprint is %q, %v; want %q", c.name, got, err, c.fingerprint)
		}
	}
}
