package fiberlock_test

import (
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestRejection(t *testing.T) { adaptertest.RejectionCases.RunHTTP(t, adapter(fiber.Config{})) }
