// Package stacks_test checks cooldown and replay inside the real middleware of each framework.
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
