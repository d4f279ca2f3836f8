package web

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
)

// Adapters import only this package. These are the names that they need from the packages below it.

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
