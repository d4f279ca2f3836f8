package ginlock

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// KeyFunc reads the key of a request. Requests with equal keys never run at once. An error, or an empty key, is answered
// 400; the error's text is not shown to the client. It is called from many goroutines.
//
// The functions of this package give "name:value", and the value is what the handler reads, in whatever way: where the
// request gives the name twice, be it once in the query and once in the body, nobody can tell which one the handler will
// go by, and that is an error like a value that is missing, empty or malformed. So is a key over 4 KB. Colons, backslashes
// and braces in values are escaped: a client reaches no other name, and no slot of a Redis Cluster. A function of your
// own gives its key as it is; wrap it in Named to have what the client sent escaped.
type KeyFunc func(c *gin.Context) (string, error)

// Header reads a header. An Idempotency-Key is the same in quotes, as the IETF's draft has it, and without.
func Header(name string) KeyFunc { return web.Keyed(name, onRequest(web.Header(name))) }

// Query reads a parameter of the URL's query. A body that has fields, a form or JSON, is read too, and must not give the
// name again: see WithMaxBody. XML, YAML and the like could, and are refused.
func Query(name string) KeyFunc { return web.Keyed(name, onBody(web.Query(name))) }

// Cookie reads a cookie, with its escapes decoded as c.Cookie does.
func Cookie(name string) KeyFunc {
	value := web.Cookie(name)
	return web.Keyed(name, func(c *gin.Context) (string, error) {
		escaped, err := value(c.Request)
		if err != nil {
			return "", err
		}
		decoded, err := url.QueryUnescape(escaped)
		if err != nil {
			return "", admit.Malformed("cookie "+strconv.Quote(name), err)
		}
		return decoded, nil
	})
}

// Form reads a field of the body, urlencoded or multipart. The body is given back whole. See WithMaxBody.
func Form(name string) KeyFunc { return web.Keyed(name, onBody(web.Form(name))) }

// JSON reads a string or number of the JSON body, whose type must be application/json if the client says one. The path
// names members of objects with dots between them: "order.id". The body is given back whole. See
// WithMaxBody.
//
// Members on the path that are given twice, or differ only in letter case, are refused as repeated. 42 and 42.0 are one
// key.
func JSON(path string) KeyFunc { return web.Keyed(path, onBody(web.JSON(path))) }

// BodyHash gives "body:" and the SHA-256 of the body in hexadecimal digits: the same submission twice. The body is given
// back whole. See WithMaxBody.
func BodyHash() KeyFunc { return web.Keyed("body", onBody(web.BodyHash)) }

// Named gives the key another name: Named("order", Param("id")) is "order:42". With a key function from elsewhere its
// whole result is the value.
func Named(name string, key KeyFunc) KeyFunc { return web.Named(name, key) }

// Join makes one key of several, by core.JoinKey: unambiguous whatever the parts contain.
func Join(keys ...KeyFunc) KeyFunc { return web.Join(keys) }

func onRequest(value web.Value[*http.Request]) web.Value[*gin.Context] {
	return func(c *gin.Context) (string, error) { return value(c.Request) }
}

// onBody reads a body where gin keeps it once it was read, unless a middleware has put another one in its place since.
func onBody(value web.Value[*http.Request]) web.Value[*gin.Context] {
	return func(c *gin.Context) (string, error) {
		if kept, ok := c.Get(gin.BodyBytesKey); ok {
			unread, err := web.Unread(c.Request)
			var key *admit.KeyError
			if errors.As(err, &key) && key.Reason == admit.TooLarge {
				return "", err
			}
			if data, ok := kept.([]byte); ok && len(unread) == 0 {
				web.GiveBody(c.Request, data)
			}
		}
		return value(c.Request)
	}
}
