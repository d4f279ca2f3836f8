package web

import (
	"bytes"
	"io"
	"mime/multipart"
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
				t.Errorf("%s, %d spellings: %q, %v", c.start, spellings, got, err)
			}
			if got, err := key(bodyRequest(c.contentType, body+c.separator+"43"+c.end)); reasonOf(err) != admit.BadKey {
				t.Errorf("%s, %d spellings and another order: %q, %v", c.start, spellings, got, err)
			}
		}
	}
}

func TestKeys_ManyXMLAttributes(t *testing.T) {
	start := "<r" + strings.Repeat(` a=">"`, 2*maxFields)
	if got, err := Query("order")(bodyRequest(xmlType, start+` order="42"/>`)); got != "42" {
		t.Errorf("the same order: %q, %v", got, err)
	}
	if got, err := Query("order")(bodyRequest(xmlType, start+` order="43"/>`)); reasonOf(err) != admit.BadKey {
		t.Errorf("another order: %q, %v", got, err)
	}
}

// A CSRF middleware parses the form to find its token.
func TestBodyHash_FormParsedByOuterMiddleware(t *testing.T) {
	hashParsed := func(contentType, body string) string {
		t.Helper()
		r := bodyRequest(contentType, body)
		r.PostFormValue("csrf")
		hash, err := BodyHash(r)
		if err != nil {
			t.Fatal(err)
		}
		return hash
	}
	hashUpload := func(amount, content string) string {
		t.Helper()
		var body bytes.Buffer
		form := multipart.NewWriter(&body) // with a random boundary
		_ = form.WriteField("amount", amount)
		file, _ := form.CreateFormFile("file", "invoice.txt")
		_, _ = io.WriteString(file, content)
		_ = form.Close()
		return hashParsed(form.FormDataContentType(), body.String())
	}

	unparsed, _ := BodyHash(bodyRequest(formType, "amount=5&csrf=x"))
	if hashParsed(formType, "csrf=x&amount=5") != unparsed || hashParsed(formType, "csrf=x&amount=6") == unparsed {
		t.Error("the hash of a parsed form is not that of its sorted fields")
	}

	first, retry := hashUpload("5", "a"), hashUpload("5", "a")
	if retry != first || hashUpload("6", "a") == first || hashUpload("5", "b") == first {
		t.Error("the hash of an upload does not depend on exactly its fields and files")
	}

	drained := bodyRequest(formType, "amount=5")
	_, _ = io.Copy(io.Discard, drained.Body)
	drained.PostFormValue("csrf")
	if hash, err := BodyHash(drained); reasonOf(err) != admit.Misuse {
		t.Errorf("a body that was gone before it was parsed: %q, %v", hash, err)
	}
}
