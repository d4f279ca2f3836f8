package echo5lock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// These tests run the shared suite on the adapter as adapter_test.go describes it.

func TestLock(t *testing.T) { adaptertest.LockCases.RunHTTP(t, adapter) }

func TestChain(t *testing.T) { adaptertest.RunChain(t, "echo5", mountChain) }

func TestLeaseLost(t *testing.T) { adaptertest.LeaseLostCases.RunHTTP(t, adapter) }

func TestStuck(t *testing.T) { adaptertest.StuckCases.RunHTTP(t, adapter) }

func TestRejection(t *testing.T) { adaptertest.RejectionCases.RunHTTP(t, adapter) }

func TestKeys(t *testing.T) { adaptertest.KeyCases.RunHTTP(t, adapter) }

func TestKeys_Requests(t *testing.T) { adaptertest.RunKeys(t, adaptertest.HTTP{Mount: mount}) }

func TestKeys_Optional(t *testing.T) { api.RunOptional(t) }

func TestKeys_OptionalKeepsContext(t *testing.T) { adaptertest.RunKeylessContext(t, mountChain) }

func TestKeys_Paths(t *testing.T) { adaptertest.RunPaths(t, adapter) }

func FuzzPath(f *testing.F) { adaptertest.FuzzPath(f, adapter) }

func TestBody(t *testing.T) { adaptertest.BodyCases.RunHTTP(t, adapter) }

func TestBody_SlowClients(t *testing.T) { adaptertest.RunSlow(t, adapter) }

func TestCooldown(t *testing.T) { adaptertest.CooldownCases.RunHTTP(t, adapter) }

func TestReplay(t *testing.T) { adaptertest.ReplayCases.RunHTTP(t, adapter) }

func TestReplay_Header(t *testing.T) { api.RunReplayHeader(t) }

func TestReplay_Fingerprints(t *testing.T) { api.RunFingerprints(t) }

func TestReplay_Uploads(t *testing.T) { api.RunUploads(t) }

func TestReplay_ByParamPanics(t *testing.T) { api.RunReplayByParam(t, "echo5lock") }

func TestIdempotency(t *testing.T) { api.RunIdempotency(t) }

func TestSuccess(t *testing.T) { adaptertest.SuccessCases.RunHTTP(t, adapter) }

func TestSuccess_Marks(t *testing.T) { api.RunMarks(t) }

func TestSuccess_Rule(t *testing.T) { adaptertest.RunSuccess(t, "echo5", mountChain) }

func TestFailOpen(t *testing.T) { api.RunFailOpen(t) }

func TestStreaming(t *testing.T) { adaptertest.StreamingCases.RunHTTP(t, adapter) }
