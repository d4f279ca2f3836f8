package adaptertest

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

// LimitBody does what a body limiter does that responds from its Read, as gin-contrib/size does. If r
// has more than limit bytes, reading them calls refuse once and fails.
func LimitBody(r *http.Request, limit int64, refuse func()) {
	if r.ContentLength > limit {
		r.Body = io.NopCloser(refusingReader(sync.OnceFunc(refuse)))
	}
}

type refusingReader func()

func (refuse refusingReader) Read([]byte) (int, error) {
	refuse()
	return 0, errors.New("the body is too large")
}
