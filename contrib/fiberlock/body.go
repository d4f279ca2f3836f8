package fiberlock

import (
	"bytes"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// readBody calls a function of package web that may read the body.
func (r *request) readBody(read web.Value[*http.Request]) (string, error) {
	// A stream stays unread unless web wants it, because it may be a large upload.
	if !r.c.Request().IsBodyStream() || r.isMultipart() {
		if err := r.loadWholeBody(); err != nil {
			return "", err
		}
	}

	value, err := read(r.Request)
	if r.stream.isStarted && !r.isLoaded {
		if err := r.loadWholeBody(); err != nil {
			return "", err
		}
	}
	return value, err
}

// loadWholeBody makes the whole body readable both by web and by fiber.
func (r *request) loadWholeBody() error {
	if r.Body == nil || r.isLoaded || r.bodyErr != nil {
		return r.bodyErr
	}

	// An outer middleware that has asked for a form value has used up a streamed multipart body.
	isStream := r.c.Request().IsBodyStream()
	isStreamParsed := isStream && r.hasParsedForm()
	if isStream && !isStreamParsed {
		// A failed attempt leaves no trace in fasthttp. This is the one that it leaves in net/http, so
		// web takes a multipart body that is gone for a broken form.
		if r.isMultipart() {
			r.PostForm = url.Values{}
		}
		if err := r.bufferStream(); err != nil {
			return err
		}
	}

	// By default fasthttp parses a multipart body before any handler runs, and keeps only the result.
	isPreParsed := r.isMultipart() && !r.c.App().Config().DisablePreParseMultipartForm
	if isPreParsed || isStreamParsed {
		if err := r.loadParsedForm(); err != nil {
			return err
		}
	} else {
		r.setBody(r.c.Request().Body())
	}

	r.isLoaded = true
	return nil
}

func (r *request) setBody(body []byte) {
	r.ContentLength = int64(len(body))
	web.GiveBody(r.Request, body)
}

// bufferStream reads a streamed body within the limits of web, and hands it back to fiber.
func (r *request) bufferStream() error {
	body, err := web.Body(r.Request)
	if err != nil {
		if r.stream.isStarted {
			r.bodyErr = err
			r.c.Response().SetConnectionClose() // the rest of the body is still on the connection
		}
		return err
	}

	r.buffered = body
	r.c.Request().SetBodyRaw(body)
	return nil
}

// restoreStream gives the handler a stream again if the body was one.
func (r *request) restoreStream() {
	if r.buffered != nil {
		r.c.Request().SetBodyStream(bytes.NewReader(r.buffered), len(r.buffered))
	}
}

func (r *request) isMultipart() bool {
	return r.Body != nil && strings.HasPrefix(strings.ToLower(r.Header.Get(fiber.HeaderContentType)), fiber.MIMEMultipartForm)
}

// hasParsedForm reports whether fasthttp has parsed a multipart body. It looks at a private field,
// because asking for the form would parse it. TestReplay_StreamedFormParsedByOuterMiddleware notices
// if a release renames the field.
func (r *request) hasParsedForm() bool {
	if !r.isMultipart() {
		return false
	}

	field := reflect.ValueOf(r.c.Request()).Elem().FieldByName("multipartForm")
	return field.IsValid() && !field.IsZero()
}

// loadParsedForm encodes the parsed form again, with its fields sorted. fasthttp would encode it in
// map order, so a retry would not have the same fingerprint.
func (r *request) loadParsedForm() error {
	if r.ContentLength > r.maxBody {
		return admit.TooLargeBody(r.maxBody, nil)
	}

	form, err := r.c.MultipartForm()
	if err != nil {
		// The handler gets no form either. web can name the cause.
		r.setBody(r.c.Request().Body())
		return nil //nolint:nilerr // see above
	}

	// A streamed form may have had no Content-Length, and its files may be on disk.
	if sizeOfFiles(form) > r.maxBody {
		return admit.TooLargeBody(r.maxBody, nil)
	}

	var body bytes.Buffer
	boundary := string(r.c.Request().Header.MultipartFormBoundary())
	if err := encodeForm(&body, form, boundary); err != nil {
		return admit.Invalid("the multipart form cannot be read; check its boundary", err)
	}

	r.Header.Set(fiber.HeaderContentType, mime.FormatMediaType(fiber.MIMEMultipartForm, map[string]string{"boundary": boundary}))
	r.setBody(body.Bytes())
	return nil
}

func sizeOfFiles(form *multipart.Form) (size int64) {
	for _, files := range form.File {
		for _, file := range files {
			size += file.Size
		}
	}
	return size
}

func encodeForm(to io.Writer, form *multipart.Form, boundary string) error {
	w := multipart.NewWriter(to)
	if err := w.SetBoundary(boundary); err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(form.Value)) {
		for _, value := range form.Value[name] {
			if err := w.WriteField(name, value); err != nil {
				return err
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(form.File)) {
		for _, file := range form.File[name] {
			if err := encodeFile(w, file); err != nil {
				return err
			}
		}
	}
	return w.Close()
}

func encodeFile(w *multipart.Writer, header *multipart.FileHeader) error {
	part, err := w.CreatePart(header.Header)
	if err != nil {
		return err
	}
	file, err := header.Open()
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it was only read

	_, err = io.Copy(part, file)
	return err
}

// streamReader reads the body of an app with StreamRequestBody.
type streamReader struct {
	c         fiber.Ctx
	isStarted bool
}

func (s *streamReader) Read(p []byte) (int, error) {
	s.isStarted = true
	return s.c.Request().BodyStream().Read(p)
}

// Close does nothing, because the stream belongs to the server.
func (s *streamReader) Close() error { return nil }
