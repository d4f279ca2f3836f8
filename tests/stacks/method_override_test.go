package stacks_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"
	middleware5 "github.com/labstack/echo/v5/middleware"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
)

// overrideMethod does for net/http and gin what echo's MethodOverride does.
func overrideMethod(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Method = r.FormValue("_method")
		next.ServeHTTP(w, r)
	})
}

// A browser sends only GET and POST, so a form names its method in a field. The middleware that
// looks for that field consumes the body.
func TestMethodOverride_FormIsReplayed(t *testing.T) {
	for name, newRouter := range map[string]func(locks core.Locker, cancel http.HandlerFunc) http.Handler{
		"echo": func(locks core.Locker, cancel http.HandlerFunc) http.Handler {
			e := echo.New()
			e.Pre(middleware.MethodOverrideWithConfig(middleware.MethodOverrideConfig{Getter: middleware.MethodFromForm("_method")}))
			e.DELETE("/orders", echo.WrapHandler(cancel),
				echolock.By(echolock.Form("token"), echolock.WithLocker(locks), echolock.WithReplay(time.Hour)))
			return e
		},
		"echo5": func(locks core.Locker, cancel http.HandlerFunc) http.Handler {
			e := echo5.New()
			e.Pre(middleware5.MethodOverrideWithConfig(middleware5.MethodOverrideConfig{Getter: middleware5.MethodFromForm("_method")}))
			e.DELETE("/orders", echo5.WrapHandler(cancel),
				echo5lock.By(echo5lock.Form("token"), echo5lock.WithLocker(locks), echo5lock.WithReplay(time.Hour)))
			return e
		},
		"gin": func(locks core.Locker, cancel http.HandlerFunc) http.Handler {
			engine := gin.New()
			engine.DELETE("/orders", ginlock.By(ginlock.Form("token"), ginlock.WithLocker(locks), ginlock.WithReplay(time.Hour)), gin.WrapF(cancel))
			return overrideMethod(engine)
		},
		"http": func(locks core.Locker, cancel http.HandlerFunc) http.Handler {
			mux := http.NewServeMux()
			mux.Handle("DELETE /orders", httplock.By(httplock.Form("token"), httplock.WithLocker(locks), httplock.WithReplay(time.Hour))(cancel))
			return overrideMethod(mux)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runs := 0
			router := newRouter(locktest.New(t), func(w http.ResponseWriter, r *http.Request) {
				runs++
				http.Redirect(w, r, "/canceled/"+r.PostFormValue("order"), http.StatusSeeOther)
			})

			for _, step := range []struct{ name, form, want string }{
				{"the first click", "token=a&order=42", "303 /canceled/42 after 1 runs"},
				{"the second click", "token=a&order=42", "303 /canceled/42 after 1 runs"},
				{"another form with that token", "token=a&order=43", "422  after 1 runs"},
				{"a form without a token", "order=43", "400  after 1 runs"},
				{"a form with a new token", "token=b&order=43", "303 /canceled/43 after 2 runs"},
			} {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader("_method=DELETE&"+step.form))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				router.ServeHTTP(w, r)
				if got := fmt.Sprintf("%d %s after %d runs", w.Code, w.Header().Get("Location"), runs); got != step.want {
					t.Errorf("%s got %q, want %q", step.name, got, step.want)
				}
			}
		})
	}
}
