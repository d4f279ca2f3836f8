package httplock_test

import (
	"net/http"
	"testing"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys(t *testing.T) { adaptertest.RunKeys(t, adaptertest.HTTP{Mount: mountServeMux}) }

func TestFingerprints(t *testing.T) {
	adaptertest.RunFingerprints(t, adaptertest.FingerprintOptions[httplock.KeyFunc, httplock.Option]{
		Keys: keys, Options: options, With: httplock.WithFingerprint, Without: httplock.WithoutFingerprint,
		Mount: func(key httplock.KeyFunc, opts []httplock.Option, handler http.HandlerFunc) http.Handler {
			return httplock.By(key, opts...)(handler)
		},
	})
}

func TestInt_PanicsOnAJoinedKey(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	httplock.Int(httplock.Named("pair", httplock.Join(httplock.Query("a"), httplock.Query("b"))))
}
