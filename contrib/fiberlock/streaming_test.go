package fiberlock_test

import (
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestStreaming(t *testing.T) { adaptertest.StreamingCases.RunHTTP(t, adapter(fiber.Config{})) }
