package adaptertest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

// Payment is a struct that a handler binds. Its fields are not named like their keys, order_id and
// order.id, so a parser other than JSON's fills them under names that no key function knows.
type Payment struct {
	OrderID  string `json:"order_id"`
	Purchase struct {
		ID string `json:"id"`
	} `json:"order"`
}

// The paths of a Payment's fields, and a body for each that says 42 as JSON and 7 as XML.
const (
	flatPath   = "order_id"
	nestedPath = "order.id"

	flatWithXML   = `{"order_id":"42","x":"<r><OrderID>7</OrderID></r>"}`
	nestedWithXML = `{"order":{"id":"42"},"x":"<r><Purchase><ID>7</ID></Purchase></r>"}`
)

// Binder is a way in which a framework's handlers fill a struct from a JSON body.
type Binder struct {
	// Name is what a handler calls.
	Name string
	// IsAdvised is set if docs/keys.md advises it for a JSON key, so it must never get another order.
	IsAdvised bool
	// Bind fills the struct.
	Bind func(r *http.Request, to *Payment) error
}

// RunBinding checks what each binder gets under a JSON key, with and without Optional.
func RunBinding(t *testing.T, h HTTP) {
	requireEntries(t, "HTTP.Binders", h.Binders)
	discardLogs(t)

	for name, test := range map[string]func(*bindingService, *testing.T){
		"XML inside JSON":         (*bindingService).testXMLIsRejected,
		"harmless markup":         (*bindingService).testHarmlessMarkupPasses,
		"a query beside the body": (*bindingService).testQueryBesideBody,
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range newBindingServices(t, h) {
				test(s, t)
			}
		})
	}
}

// bindingService has one JSON key, and a handler that calls one binder.
type bindingService struct {
	name       string
	binder     Binder
	path       string
	isOptional bool

	handler http.Handler
	locker  *keyRecorder
	bound   string // by the last request; empty if its binder failed or did not run
}

// newBindingServices returns a service for each binder and path, with and without Optional.
func newBindingServices(t *testing.T, h HTTP) (services []*bindingService) {
	for _, binder := range h.Binders {
		for _, path := range []string{flatPath, nestedPath} {
			for _, isOptional := range []bool{false, true} {
				s := &bindingService{binder: failingOnMissing(t, binder), path: path, isOptional: isOptional}
				s.mount(t, h)
				services = append(services, s)
			}
		}
	}
	return services
}

func (s *bindingService) mount(t *testing.T, h HTTP) {
	key, keyName := from("json", s.path), "JSON("+s.path+")"
	if s.isOptional {
		key, keyName = Key{From: "optional", Of: []Key{key}}, "Optional("+keyName+")"
	}
	s.name, s.locker = s.binder.Name+" under "+keyName, &keyRecorder{Locker: noOpLocker}

	s.handler = h.mountForAllMethods(t, key, s.locker, func(w http.ResponseWriter, r *http.Request) error {
		var payment Payment
		if s.binder.Bind(r, &payment) == nil {
			s.bound = s.forPath(payment.OrderID, payment.Purchase.ID)
		}
		w.WriteHeader(http.StatusOK)
		return nil
	})
}

// forPath returns the argument that belongs to the service's path.
func (s *bindingService) forPath(flat, nested string) string {
	if s.path == flatPath {
		return flat
	}
	return nested
}

// send returns the response and the locked key. It fails the test if the handler binds an order that
// is not locked.
func (s *bindingService) send(t *testing.T, w rawRequest) (response *httptest.ResponseRecorder, key string) {
	t.Helper()
	r, err := w.request()
	if err != nil {
		t.Fatal(err)
	}

	response, s.bound = httptest.NewRecorder(), ""
	s.handler.ServeHTTP(response, r)
	key = strings.Join(s.locker.take(), " ")
	if s.bound != "" && key != admit.Key(s.path, s.bound) {
		t.Errorf("%s: %+v\nlocked %q and bound %q; want the key of that value", s.name, w, key, s.bound)
	}
	return response, key
}

func (s *bindingService) wantLocked(t *testing.T, w rawRequest) {
	t.Helper()
	response, key := s.send(t, w)
	if want := admit.Key(s.path, "42"); response.Code != http.StatusOK || key != want {
		t.Errorf("%s: %+v\ngot %d and the key %q, want 200 and %q", s.name, w, response.Code, key, want)
	}

	// A binder may refuse the other types.
	if strings.HasPrefix(w.contentType, "application/json") && s.bound != "42" {
		t.Errorf("%s: %+v\nbound %q, want 42", s.name, w, s.bound)
	}
}

func (s *bindingService) wantRejected(t *testing.T, w rawRequest, status int, detail string) {
	t.Helper()
	if response, _ := s.send(t, w); response.Code != status || !strings.Contains(response.Body.String(), detail) {
		t.Errorf("%s: %+v\ngot %d %q, want %d with %q", s.name, w, response.Code, response.Body, status, detail)
	}
}

func rawPost(query, contentType, body string) rawRequest {
	return rawRequest{method: http.MethodPost, path: "1", query: query, contentType: contentType, body: body}
}

// xmlTypes are bound as XML by some framework. echo 4.12.0 matches the last two by their prefix.
var xmlTypes = []string{
	"application/xml", "text/xml; charset=utf-8", "Application/XML", "application/xml-dtd", "text/xml-external-parsed-entity",
}

func (s *bindingService) testXMLIsRejected(t *testing.T) {
	const root = "<r><OrderID>7</OrderID><Purchase><ID>7</ID></Purchase></r>"
	for _, contentType := range xmlTypes {
		for _, body := range []string{
			s.forPath(flatWithXML, nestedWithXML),
			`{"x":"` + root + `"}`,
			`{"x":"<?xml version='1.0'?><!-- a comment -->` + root + `"}`,
			`{"order_id":"42","order":{"id":"42"}}` + root,
		} {
			s.wantRejected(t, rawPost("", contentType, body), http.StatusUnsupportedMediaType, "XML element")
		}
	}
}

func (s *bindingService) testHarmlessMarkupPasses(t *testing.T) {
	for _, contentType := range []string{"application/json", "application/json; profile=xml", "text/plain", urlEncoded, ""} {
		s.wantLocked(t, rawPost("", contentType, s.forPath(flatWithXML, nestedWithXML)))
	}

	for _, contentType := range xmlTypes {
		for _, text := range []string{"no markup", "1 < 2 <3"} {
			s.wantLocked(t, rawPost("", contentType, `{"order_id":"42","order":{"id":"42"},"x":"`+text+`"}`))
			if !s.isOptional {
				continue
			}

			w := rawPost("", contentType, `{"x":"`+text+`"}`)
			if response, key := s.send(t, w); response.Code != http.StatusOK || key != "" {
				t.Errorf("%s: %+v\ngot %d and the key %q, want 200 without a lock", s.name, w, response.Code, key)
			}
		}
	}
}

func (s *bindingService) testQueryBesideBody(t *testing.T) {
	const body = `{"order_id":"42","order":{"id":"42"}}`
	s.wantRejected(t, rawPost("order_id=7&ID=7", "application/xml", body), http.StatusBadRequest, "query parameter")
	if s.path != nestedPath {
		return
	}

	for _, contentType := range []string{"application/json", "application/json;charset=utf-8", "application/json ; charset=utf-8"} {
		s.wantLocked(t, rawPost("ID=7", contentType, body))
	}

	// With these types gin binds the query.
	for _, contentType := range []string{"application/json\t; charset=utf-8", "application/json, text/plain", "\u00a0application/json"} {
		s.wantRejected(t, rawPost("ID=7", contentType, body), http.StatusBadRequest, "query parameter")
	}
}

// checkAdvisedBinders checks that no binder which the manual advises gets an order that is not locked.
func checkAdvisedBinders(t *testing.T, h HTTP, w rawRequest) {
	t.Helper()
	if _, err := w.request(); err != nil {
		return // No server would accept it.
	}

	for _, s := range newBindingServices(t, h) {
		if s.binder.IsAdvised {
			s.send(t, w)
		}
	}
}
