package echolock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys(t *testing.T) { adaptertest.KeyCases.RunHTTP(t, adapter) }

func TestKeys_Optional(t *testing.T) { api.RunOptional(t) }

func TestKeys_Requests(t *testing.T) { adaptertest.RunKeys(t, adaptertest.HTTP{Mount: mount}) }

func TestKeys_Paths(t *testing.T) { adaptertest.RunPaths(t, adapter) }

func FuzzPath(f *testing.F) { adaptertest.FuzzPath(f, adapter) }

func TestKeys_OptionalKeepsContext(t *testing.T) { adaptertest.RunKeylessContext(t, mountChain) }
