package echo5lock_test

import "testing"

func TestIdempotency(t *testing.T) { api.RunIdempotency(t) }

func TestFailOpen(t *testing.T) { api.RunFailOpen(t) }
