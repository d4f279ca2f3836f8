package stacks_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/gorilla/sessions"
)

// outcome is what a retry gets under replay if nothing interferes.
type outcome uint8

const (
	failure   outcome = iota // the handler runs again
	completed                // 409
	replayed                 // the first response
)

// style is a way for a handler to respond. A framework that has a function of its own for it uses
// that, by name. Otherwise it calls respond.
type style struct {
	name    string
	outcome outcome
	// isStreamed is set if nothing but the handler's return marks the end of the body.
	isStreamed bool
	respond    func(s *service, w http.ResponseWriter, r *http.Request)
}

var (
	largeBody   = strings.Repeat("a line of the invoice\n", 1000)
	order       = map[string]int{"order": 42}
	errDatabase = errors.New("the database has failed")
)

var styles = []style{
	{name: "JSON", outcome: replayed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"order":42}`)
	}},
	{name: "bare 200", outcome: replayed, respond: respondStatus(http.StatusOK)},
	{name: "bare 204", outcome: replayed, respond: respondStatus(http.StatusNoContent)},
	{name: "nothing", outcome: replayed, respond: func(*service, http.ResponseWriter, *http.Request) {}},
	{name: "303", outcome: replayed, respond: redirect(http.StatusSeeOther)},
	{name: "302", outcome: failure, respond: redirect(http.StatusFound)},
	{name: "stream", outcome: replayed, isStreamed: true, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeRows(w, 4)
	}},
	{name: "file", outcome: replayed, respond: func(s *service, w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, s.file)
	}},
	{name: "reverse proxy", outcome: replayed, respond: func(s *service, w http.ResponseWriter, r *http.Request) {
		// The upstream server does the work even if the first attempt has ended.
		ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
		defer cancel()
		r = r.WithContext(ctx)
		r.Body, r.ContentLength = http.NoBody, 0
		s.proxy.ServeHTTP(w, r)
	}},
	{name: "trailer", outcome: completed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Checksum")
		writeRows(w, 4)
		w.Header().Set("Checksum", "abc")
	}},
	{name: "undeclared trailer", outcome: completed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeRows(w, 4)
		w.Header().Set(http.TrailerPrefix+"Checksum", "abc")
	}},
	{name: "half a stream and an error", outcome: completed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeRows(w, 2)
		http.Error(w, "failed", http.StatusInternalServerError)
	}},
	{name: "half a stream and a panic", outcome: completed, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeRows(w, 2)
		panic(errDatabase)
	}},
	{name: "502", outcome: failure, respond: respondStatus(http.StatusBadGateway)},
	{name: "error", outcome: failure, respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "failed", http.StatusInternalServerError)
	}},
	{name: "panic", outcome: failure, respond: func(*service, http.ResponseWriter, *http.Request) { panic(errDatabase) }},
}

func respondStatus(status int) func(*service, http.ResponseWriter, *http.Request) {
	return func(_ *service, w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func redirect(status int) func(*service, http.ResponseWriter, *http.Request) {
	return func(_ *service, w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/orders/42", status) }
}

// writeRows streams n rows, and flushes each if the writers around it can.
func writeRows(w http.ResponseWriter, n int) {
	w.Header().Set("Content-Type", "text/csv")
	for range n {
		_, _ = io.WriteString(w, "42,paid\n")
		if canFlush(w) {
			_ = http.NewResponseController(w).Flush()
		}
	}
}

// canFlush looks at the innermost writer, because echo panics if that one cannot flush.
func canFlush(w http.ResponseWriter) bool {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return canFlush(wrapper.Unwrap())
	}
	_, ok := w.(http.Flusher)
	return ok
}

var sessionStore = sessions.NewCookieStore([]byte("a key for the tests"))

// saveSession sets a session cookie, which must never be replayed.
func saveSession(w http.ResponseWriter, r *http.Request) {
	session, _ := sessionStore.New(r, "session")
	session.Values["order"] = 42
	if err := session.Save(r, w); err != nil {
		panic(err)
	}
}
