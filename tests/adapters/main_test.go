// Package adapters tests the middleware with other libraries: chi, websockets and interceptor
// chains.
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
