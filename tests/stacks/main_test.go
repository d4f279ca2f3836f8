// Package stacks_test tests the adapters inside other libraries: the real middleware of each framework,
// chi, websockets and interceptor chains.
package stacks_test

import (
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	adaptertest.MainWithFasthttp(m)
}
