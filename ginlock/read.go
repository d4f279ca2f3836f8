package ginlock

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// keyFuncs are the user's functions that read a request.
type keyFuncs struct{ key KeyFunc }

func (x *exchange) Key() (string, error) {
	if x.Replay > 0 { // which needs the body also where gin has read it before
		if _, err := wholeBody(x.c); err != nil {
			return "", err
		}
	}
	return x.key(x.c)
}

var wholeBody = onBody(func(r *http.Request) (string, error) {
	_, err := web.Body(r)
	return "", err
})
