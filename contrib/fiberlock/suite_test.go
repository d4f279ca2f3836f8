package fiberlock_test

import (
	"testing"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// These tests run the shared suite on the adapter as adapter_test.go describes it.

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestChain(t *testing.T) { adaptertest.RunChain(t, "fiber", mountChain) }

func TestLeaseLost(t *testing.T) { adaptertest.LeaseLostCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestStuck(t *testing.T) { adaptertest.StuckCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestRejection(t *testing.T) { adaptertest.RejectionCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestKeys(t *testing.T) { adaptertest.KeyCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestKeys_Requests(t *testing.T) {
	adaptertest.RunKeys(t, adapter(fiber.Config{StreamRequestBody: true}))
}

func TestKeys_Optional(t *testing.T) { api.RunOptional(t) }

func TestKeys_OptionalKeepsContext(t *testing.T) { adaptertest.RunKeylessContext(t, mountChain) }

func TestKeys_Paths(t *testing.T) {
	for name, config := range map[string]fiber.Config{
		"default":      {},
		"UnescapePath": {UnescapePath: true},
		"strict":       {CaseSensitive: true, StrictRouting: true},
	} {
		t.Run(name, func(t *testing.T) { adaptertest.RunPaths(t, adapter(config)) })
	}
}

func FuzzPath(f *testing.F) { adaptertest.FuzzPath(f, adapter(fiber.Config{})) }

func TestBody(t *testing.T) { adaptertest.BodyCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestCooldown(t *testing.T) { adaptertest.CooldownCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestReplay(t *testing.T) { adaptertest.ReplayCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestReplay_Header(t *testing.T) { api.RunReplayHeader(t) }

func TestReplay_Fingerprints(t *testing.T) { api.RunFingerprints(t) }

func TestReplay_Uploads(t *testing.T) { api.RunUploads(t) }

func TestReplay_ByParamPanics(t *testing.T) { api.RunReplayByParam(t, "fiberlock") }

func TestIdempotency(t *testing.T) { api.RunIdempotency(t) }

func TestSuccess(t *testing.T) { adaptertest.SuccessCases.RunHTTP(t, adapter(fiber.Config{})) }

func TestSuccess_Marks(t *testing.T) { api.RunMarks(t) }

func TestSuccess_Rule(t *testing.T) { adaptertest.RunSuccess(t, "fiber", mountChain) }

func TestFailOpen(t *testing.T) { api.RunFailOpen(t) }

func TestStreaming(t *testing.T) { adaptertest.StreamingCases.RunHTTP(t, adapter(fiber.Config{})) }
