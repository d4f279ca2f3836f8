package web

import (
	"bytes"
	"io"
	"mime/multipart"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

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
		t.Errorf("a body that was gone before it was parsed: got %q, %v; want the reason Misuse", hash, err)
	}
}
