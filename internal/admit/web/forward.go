package web

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
)

// Adapters import only this package. These are the names that they need from the packages below it.

// Recorder is [response.Recorder].
type Recorder = response.Recorder

// Watch calls [response.Watch].
func Watch(w http.ResponseWriter) *Recorder { return response.Watch(w) }
