package ginlock

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gin-gonic/gin"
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
