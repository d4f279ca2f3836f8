package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/extract"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// BodyHash returns the SHA-256 of the body, without the boundary if it is multipart. If an outer
// middleware has consumed the body by parsing it as a form, the form stands for it.
func BodyHash(r *http.Request) (string, error) {
	body, err := reqbody.Bytes(r)
	isConsumed := errors.Is(err, reqbody.ErrConsumed) || err == nil && isRestOfForm(r, body)
	switch {
	case isConsumed && extract.IsFormParsed(r):
		body, err = encodeParsedForm(r)
	case strings.HasPrefix(strings.ToLower(reqbody.MediaType(r)), "multipart/"):
		body = withoutBoundary(r, body)
	}
	if err != nil {
		return "", err
	}
	if len(body) == 0 {
		return "", admit.Missing("the body")
	}

	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:]), nil
}

// isRestOfForm reports whether body is blank although a form with content was parsed from it. A
// consumed body of unknown length looks like that if the parser has stopped before its last chunk, or
// if a middleware has wrapped it.
func isRestOfForm(r *http.Request, body []byte) bool {
	hasContent := len(r.PostForm) > 0 || r.MultipartForm != nil && len(r.MultipartForm.File) > 0
	return r.ContentLength < 0 && hasContent && len(bytes.TrimSpace(body)) == 0
}

// encodeParsedForm returns the fields of a parsed form in sorted order, and a hash of its files.
func encodeParsedForm(r *http.Request) ([]byte, error) {
	files, err := hashFiles(r.MultipartForm)
	switch {
	case err != nil:
		return nil, &admit.KeyError{Reason: admit.Misuse, Text: "an uploaded file cannot be read for the key", Cause: err}
	case len(files) > 0:
		return []byte(r.PostForm.Encode() + "\n" + admit.Fingerprint(files...)), nil
	case len(r.PostForm) == 0:
		return nil, reqbody.ErrConsumed // It was gone before the form was parsed.
	default:
		return []byte(r.PostForm.Encode()), nil
	}
}
