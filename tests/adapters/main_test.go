// Package adapters tests the middleware beside libraries that services have it with: another router, websockets, a chain
// of interceptors.
package adapters

import (
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	leakcheck.Main(m)
}
