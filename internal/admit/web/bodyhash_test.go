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

// From version 1.13 on, gin parses the form of a QUERY like that of a POST. net/http leaves it unread,
// and sets an empty PostForm.
func TestBodyHash_FormOfQuery(t *testing.T) {
	const body = "amount=5&csrf=x"
	want, _ := BodyHash(bodyRequest(formType, body))

	byGin := bodyRequest(formType, body)
	byGin.PostFormValue("csrf")
	byGin.Method = "QUERY"
	if got, err := BodyHash(byGin); got != want || err != nil {
		t.Errorf("parsed by gin: got %q, %v; want %q", got, err, want)
	}

	drained := bodyRequest(formType, body)
	drained.Method = "QUERY"
	drained.PostFormValue("csrf")
	_, _ = io.Copy(io.Discard, drained.Body)
	if got, err := defaultFingerprint(drained); reasonOf(err) != admit.Misuse {
		t.Errorf("consumed without being parsed: got the fingerprint %q, %v; want the reason Misuse", got, err)
	}
}

// readParsedForm sends a form to a server that parses it and then calls read. It returns the result,
// or the reason of the error. With isChunked, the body ends with late only after the parser has
// returned.
func readParsedForm(t *testing.T, form parsedForm, isChunked bool, read Value[*http.Request]) (string, admit.Reason) {
	t.Helper()
	var value string
	var reason admit.Reason
	rest, restWriter := io.Pipe()
	end := func() {
		_, _ = io.WriteString(restWriter, form.late)
		_ = restWriter.Close()
	}

	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if form.isWrapped {
			r.Body = struct{ io.ReadCloser }{r.Body}
		}
		r.PostFormValue("csrf")
		if isChunked && form.endsLate {
			end()
		}

		var err error
		value, err = read(r)
		reason = reasonOf(err)
	}))

	body := io.Reader(strings.NewReader(form.body + form.late))
	switch {
	case isChunked && form.endsLate:
		body = io.MultiReader(strings.NewReader(form.body), rest)
	case isChunked:
		body = io.MultiReader(body)
	}
	response, err := server.Client().Post(server.URL, form.contentType, body)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	server.Close() // waits for the handler
	return value, reason
}

type parsedForm struct {
	contentType, body, late string
	endsLate                bool
	isWrapped               bool // as by a size limit or by tracing
}

const uploadType = "multipart/form-data; boundary=b"

func TestParsedForm_InChunksReadsAsWithALength(t *testing.T) {
	const field = "--b\r\nContent-Disposition: form-data; name=\"amount\"\r\n\r\n5\r\n"
	const file = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.txt\"\r\n\r\ninvoice\r\n"
	const closing = "--b--\r\n"
	hash := map[string]Value[*http.Request]{"BodyHash": BodyHash}
	all := map[string]Value[*http.Request]{"BodyHash": BodyHash, "Form": Form("amount"), "the fingerprint": defaultFingerprint}

	for name, c := range map[string]struct {
		form    parsedForm
		readers map[string]Value[*http.Request]
	}{
		"a field and a file":   {parsedForm{contentType: uploadType, body: field + file + closing, endsLate: true}, all},
		"only a file":          {parsedForm{contentType: uploadType, body: file + closing, endsLate: true}, hash},
		"a late line break":    {parsedForm{contentType: uploadType, body: field + closing, late: "\r\n", endsLate: true}, hash},
		"multipart, wrapped":   {parsedForm{contentType: uploadType, body: field + closing, isWrapped: true}, all},
		"URL-encoded, wrapped": {parsedForm{contentType: formType, body: "amount=5", isWrapped: true}, all},
	} {
		for reader, read := range c.readers {
			want, _ := readParsedForm(t, c.form, false, read)
			if got, reason := readParsedForm(t, c.form, true, read); got != want || reason != 0 {
				t.Errorf("%s of %s: got %q and the reason %q, want %q", reader, name, got, reason, want)
			}
		}
	}
}

func TestBodyHash_ParsedFormWithoutContentIsABadRequest(t *testing.T) {
	for name, c := range map[string]struct {
		form      parsedForm
		isChunked bool
	}{
		"multipart":             {parsedForm{contentType: uploadType}, false},
		"URL-encoded":           {parsedForm{contentType: formType}, false},
		"multipart in chunks":   {parsedForm{contentType: uploadType, isWrapped: true}, true},
		"URL-encoded in chunks": {parsedForm{contentType: formType, isWrapped: true}, true},
		"no parts":              {parsedForm{contentType: uploadType, body: "--b--\r\n", endsLate: true}, true},
	} {
		if hash, reason := readParsedForm(t, c.form, c.isChunked, BodyHash); reason != admit.BadKey {
			t.Errorf("%s: got %q and the reason %q, want the reason BadKey", name, hash, reason)
		}
	}
}
