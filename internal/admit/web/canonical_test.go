package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

func bodyRequest(contentType, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/?order=42", strings.NewReader(body))
	r.Header.Set("Content-Type", contentType)
	return r
}

// Only some of a name's values are kept, and another order must not hide behind them.
func TestKeys_ManyValuesOfOneName(t *testing.T) {
	for _, c := range []struct {
		contentType, start, separator, end string
		key                                Value[*http.Request]
	}{
		{formType, "order=", "&order=", "", Form("order")},
		{jsonType, `{"order":"`, `","order":"`, `"}`, JSON("order")},
		{jsonType, `{"order":["`, `","`, `"]}`, Query("order")},
		{xmlType, "<r><order>", "</order><order>", "</order></r>", Query("order")},
	} {
		key := Canonical(admit.Int, Keyed("order", c.key))
		for _, spellings := range []int{1, 2, 100} {
			var values []string
			for i := range 100 {
				values = append(values, strings.Repeat("0", i%spellings)+"42")
			}
			body := c.start + strings.Join(values, c.separator)

			got, err := key(bodyRequest(c.contentType, body+c.end))
			if got != "order:42" {
				t.Errorf("%s, %d spellings: got %q, %v; want order:42", c.start, spellings, got, err)
			}
			if got, err := key(bodyRequest(c.contentType, body+c.separator+"43"+c.end)); reasonOf(err) != admit.BadKey {
				t.Errorf("%s, %d spellings and another order: got %q, %v; want the reason BadKey", c.start, spellings, got, err)
			}
		}
	}
}
