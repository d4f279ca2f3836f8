package ginlock_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/gin-gonic/gin/binding"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys_BodyBytesKey(t *testing.T) {
	type order struct{ ID, Note string }
	body := `{"id":"7","note":"x"}`
	for _, boundBefore := range []bool{false, true} {
		engine := gin.New()
		if boundBefore {
			engine.Use(func(c *gin.Context) {
				if err := c.ShouldBindBodyWith(&order{}, binding.JSON); err != nil {
					t.Error(err)
				}
			})
		}
		engine.POST("/o", ginlock.By(ginlock.JSON("id"), ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
			lease, _ := ginlock.Lease(c)
			var first, second order
			if err := c.ShouldBindBodyWith(&first, binding.JSON); err != nil || first.Note != "x" {
				t.Errorf("ShouldBindBodyWith gave %+v, %v; want the note x", first, err)
			}
			err := c.ShouldBindJSON(&second) // gin reads a body once, if nobody gives it back
			if (err == nil) != boundBefore || boundBefore && second != first || lease.Key() != "id:7" {
				t.Errorf("ShouldBindJSON gave %+v, %v under the key %q; want id:7, and %+v if the body was bound before (%v), or else an error",
					second, err, lease.Key(), first, boundBefore)
			}
		})
		if w := adaptertest.Post(engine, "/o", body); w.Code != http.StatusOK {
			t.Errorf("got %d %s, want 200", w.Code, w.Body)
		}
	}
}

// ShouldBind fills a nested field from the query unless the type is spelled application/json.
func TestKeys_NestedJSONWithTypeInMixedCase(t *testing.T) {
	engine := gin.New()
	engine.POST("/o", ginlock.By(ginlock.JSON("order.id"), ginlock.WithLocker(locktest.New(t))), func(c *gin.Context) {
		var request struct {
			Order struct {
				ID string `json:"id" form:"id"`
			} `json:"order"`
		}
		if err := c.ShouldBind(&request); err != nil {
			t.Error(err)
		}
		lease, _ := ginlock.Lease(c)
		c.String(http.StatusOK, "locked %s, bound %s", lease.Key(), request.Order.ID)
	})

	for _, c := range []struct {
		contentType, target string
		status              int
		text                string
	}{
		{"application/json", "/o?id=1", http.StatusOK, "locked order.id:42, bound 42"},
		{"Application/JSON", "/o?id=42", http.StatusOK, "locked order.id:42, bound 42"},
		{"Application/JSON", "/o?id=1", http.StatusBadRequest, "different values"},
	} {
		r, w := httptest.NewRequest(http.MethodPost, c.target, strings.NewReader(`{"order":{"id":"42"}}`)), httptest.NewRecorder()
		r.Header.Set("Content-Type", c.contentType)
		engine.ServeHTTP(w, r)
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.text) {
			t.Errorf("%s as %s got %d %s, want %d with %q", c.target, c.contentType, w.Code, w.Body, c.status, c.text)
		}
	}
}

func TestKeys_ParamRoutePatterns(t *testing.T) {
	for _, q := range []struct{ route, name, target, want string }{
		{"/files/*path", "path", "/files/a/b%2525%62", "path:/a/b%25b"},
		{"/files/*path", "path", "/files/a%2Bb/c%20d%62", "path:/a+b/c db"},
		{`/v1\:x/:a`, "a", "/v1:x/a%20b%62", "a:a bb"},
		{"/u/user_:name/x", "name", "/u/user_a%2Bb%20/x", "name:a+b "},
		{"/v1/:a/:b", "b", "/v1/x%25/y%25z", "b:y%z"},
		{"/v1/:a/:b", "a", "/v1/x%2520%20/y", "a:x%20 "},
	} {
		for _, set := range []func(*gin.Engine){
			func(*gin.Engine) {},
			func(e *gin.Engine) { e.UseRawPath = true },
			func(e *gin.Engine) { e.UseRawPath, e.UnescapePathValues = true, false },
			useEscapedPath,
			func(e *gin.Engine) { useEscapedPath(e); e.UnescapePathValues, e.RemoveExtraSlash = false, true },
		} {
			key := ""
			engine := gin.New()
			if strings.Contains(q.route, `\:`) && !escapedPath(engine).IsValid() {
				continue // before 1.12, gin understands it in Run only
			}
			set(engine)
			engine.POST(q.route, ginlock.ByParam(q.name, ginlock.WithLocker(core.LockerFunc(
				func(_ context.Context, k string, _ ...core.Option) (*core.Lease, error) { key = k; return nil, nil }))), func(*gin.Context) {})
			if adaptertest.Post(engine, q.target, ""); key != q.want {
				t.Errorf("%s on %s: %q, want %q", q.target, q.route, key, q.want)
			}
			if !engine.RemoveExtraSlash {
				continue
			}
			if adaptertest.Post(engine, strings.Replace(q.target, "/", "//", 1), ""); key != q.want {
				t.Errorf("//%s on %s: %q, want %q", q.target, q.route, key, q.want)
			}
		}
	}
}
