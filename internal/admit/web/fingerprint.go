package web

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/extract"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// FingerprintMode says what replay compares, besides the key, to recognize a retry.
type FingerprintMode uint8

const (
	// DefaultFingerprint compares the method, path, query and body.
	DefaultFingerprint FingerprintMode = iota
	// CustomFingerprint compares the method, the path and the result of a key function.
	CustomFingerprint
	// NoFingerprint compares nothing.
	NoFingerprint
)

// Responses are stored under these fingerprints, so neither may change between versions.

func defaultFingerprint(r *http.Request) (string, error) {
	// If an outer middleware has parsed the form, PostForm and MultipartForm stand for the body.
	body, err := reqbody.Bytes(r)
	if errors.Is(err, reqbody.ErrConsumed) && extract.IsFormParsed(r) {
		body, err = reqbody.Remainder(r), nil
	}
	if err != nil {
		return "", err
	}

	files, err := hashFiles(r.MultipartForm)
	if err != nil {
		return "", &admit.KeyError{Reason: admit.Misuse, Text: "an uploaded file cannot be read for the fingerprint", Cause: err}
	}
	parts := [][]byte{[]byte(r.Method), []byte(r.URL.Path), []byte(r.URL.RawQuery), withoutBoundary(r, body), []byte(r.PostForm.Encode())}
	parts = append(parts, files...)

	// Behind http.StripPrefix two services can have the same paths.
	if sent := sentPath(r); sent != r.URL.Path {
		parts = append(parts, []byte(sent))
	}
	return admit.Fingerprint(parts...), nil
}

func customFingerprint(r *http.Request, x RequestReader) (string, error) {
	value, err := x.FingerprintValue()
	if err != nil {
		return "", err
	}
	if value == "" {
		return "", admit.Missing("the fingerprint of the request")
	}
	return admit.Fingerprint([]byte("custom"), []byte(r.Method), []byte(r.URL.Path), []byte(sentPath(r)), []byte(value)), nil
}

// withoutBoundary returns body without the boundary that the Content-Type of r names, because a client
// that sends a multipart form again picks a new one. It does not modify body.
func withoutBoundary(r *http.Request, body []byte) []byte {
	_, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || params["boundary"] == "" {
		return body
	}
	return bytes.ReplaceAll(body, []byte("--"+params["boundary"]), []byte("--"))
}

// sentPath returns the path that the client sent, before http.StripPrefix shortened it.
func sentPath(r *http.Request) string {
	if sent, err := url.ParseRequestURI(r.RequestURI); err == nil {
		return sent.Path
	}
	return r.URL.Path
}

// hashFiles returns the field name, file name and content hash of every file in a parsed form.
func hashFiles(form *multipart.Form) (parts [][]byte, err error) {
	if form == nil {
		return nil, nil
	}
	for _, field := range slices.Sorted(maps.Keys(form.File)) {
		for _, header := range form.File[field] {
			hash := sha256.New()
			file, err := header.Open()
			if err == nil {
				_, err = io.Copy(hash, file)
				_ = file.Close()
			}
			if err != nil {
				return nil, err
			}
			parts = append(parts, []byte(field), []byte(header.Filename), hash.Sum(nil))
		}
	}
	return parts, nil
}
