package web

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit/web/internal/extract"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
)

// The packages below this one are internal to it. These are the names that adapters need from them.

// Header calls [extract.Header].
func Header(name string) Value[*http.Request] { return extract.Header(name) }

// Cookie calls [extract.Cookie].
func Cookie(name string) Value[*http.Request] { return extract.Cookie(name) }

// Query calls [extract.Query].
func Query(name string) Value[*http.Request] { return extract.Query(name) }

// Form calls [extract.Form].
func Form(name string) Value[*http.Request] { return extract.Form(name) }

// JSON calls [extract.JSON].
func JSON(path string) Value[*http.Request] { return extract.JSON(path) }

// JSONHash calls [extract.JSONHash].
func JSONHash(r *http.Request) (string, error) { return extract.JSONHash(r) }

// AppendValue calls [extract.AppendValue].
func AppendValue(values []string, value string) []string { return extract.AppendValue(values, value) }

// DefaultBodyBudget is [reqbody.DefaultBudget].
const DefaultBodyBudget = reqbody.DefaultBudget

// SetBodyBudget calls [reqbody.SetBudget].
func SetBodyBudget(n int64) { reqbody.SetBudget(n) }

// Body calls [reqbody.Bytes].
func Body(r *http.Request) ([]byte, error) { return reqbody.Bytes(r) }

// BufferBody calls [reqbody.Buffer].
func BufferBody(r *http.Request) error { return reqbody.Buffer(r) }

// RestoreBody calls [reqbody.Restore].
func RestoreBody(r *http.Request, cached []byte) error { return reqbody.Restore(r, cached) }

// GiveBody calls [reqbody.Give].
func GiveBody(r *http.Request, data []byte) { reqbody.Give(r, data) }

// Recorder is [response.Recorder].
type Recorder = response.Recorder

// Watch calls [response.Watch].
func Watch(w http.ResponseWriter) *Recorder { return response.Watch(w) }
