package ginlock

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestHasNextHandler_AgreesWithNext(t *testing.T) {
	ran := false
	handler := func(*gin.Context) { ran = true }
	nothing := func(*gin.Context) {}

	for name, test := range map[string]struct {
		before gin.HandlerFunc
		rest   gin.HandlersChain
	}{
		"a handler":      {nothing, gin.HandlersChain{handler}},
		"no handler":     {nothing, nil},
		"a nil handler":  {nothing, gin.HandlersChain{nil}},
		"after Next":     {(*gin.Context).Next, gin.HandlersChain{handler}},
		"after an abort": {(*gin.Context).Abort, slices.Repeat(gin.HandlersChain{handler}, 60)},
	} {
		var got bool
		engine := gin.New()
		engine.Use(gin.RecoveryWithWriter(nil)) // gin 1.10 calls a nil handler
		engine.Use(func(c *gin.Context) {
			test.before(c)
			got, ran = hasNextHandler(c), false
			c.Next()
		})
		engine.GET("/", test.rest...)

		engine.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
		if got != ran {
			t.Errorf("%s: hasNextHandler = %v, want %v", name, got, ran)
		}
	}
}

func TestHasNextHandler_FieldsHaveChanged(t *testing.T) {
	if _, ok := contextField[int8]("position"); ok {
		t.Error("a field that does not exist was found")
	}
	if _, ok := contextField[int64]("index"); ok {
		t.Error("a field of another type was found")
	}

	for name, hasField := range map[string]*bool{"index": &hasIndex, "handlers": &hasHandlers} {
		original := *hasField
		*hasField = false
		if !hasNextHandler(new(gin.Context)) {
			t.Errorf("without the field %s, hasNextHandler = false, want true", name)
		}
		*hasField = original
	}
}

// serveCooldownAlone builds a router whose route has only a cooldown, sends it two requests with a
// collection after each, and drops it. It returns a value that only the route's handler refers to.
func serveCooldownAlone(locker Option) weak.Pointer[string] {
	key := new(string)
	*key = "newsletter"
	engine := gin.New()
	engine.POST("/", By(func(*gin.Context) (string, error) { return *key, nil }, locker, WithCooldown(time.Hour)))

	for range 2 {
		engine.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
		runtime.GC()
	}
	return weak.Make(key)
}

func countReportedRoutes() (n int) {
	for range reportedRoutes.Range {
		n++
	}
	return n
}

// Each router is collected before the next is built, so their chains can have the same address.
func TestReportIfMisplaced_DroppedRoutersAreCollected(t *testing.T) {
	const routers = 20
	logged, locker := logtest.Capture(t), WithLocker(locktest.New(t))
	before := countReportedRoutes()

	for range routers {
		key := serveCooldownAlone(locker)
		testwait.Until(t, "the router's handler is collected", func() bool {
			runtime.GC()
			return key.Value() == nil
		})
	}

	if lines := strings.Count(logged.String(), "no handler follows it"); lines != routers {
		t.Errorf("%d routers logged %d lines, want one each", routers, lines)
	}
	testwait.Until(t, "the routes are forgotten", func() bool {
		runtime.GC()
		return countReportedRoutes() <= before
	})
}

func TestReportIfMisplaced_ContextWithoutAChain(t *testing.T) {
	logged := logtest.Capture(t)
	reportIfMisplaced(&gin.Context{Request: httptest.NewRequest(http.MethodPost, "/", nil)})
	if got := logged.String(); got != "" {
		t.Errorf("logged %q, want nothing, because there is no route", got)
	}
}
