package ginlock_test

import (
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

func TestLock_ConstructorsPanic(t *testing.T) {
	for what, make := range map[string]func(){
		"By(nil)":               func() { ginlock.By(nil) },
		"ByParam of no name":    func() { ginlock.ByParam("") },
		"Header of no name":     func() { ginlock.Header("") },
		"Named of no name":      func() { ginlock.Named("", ginlock.Param("id")) },
		"Named(nil)":            func() { ginlock.Named("x", nil) },
		"Join()":                func() { ginlock.Join() },
		"Join(nil)":             func() { ginlock.Join(nil) },
		"WithCooldown(-1)":      func() { ginlock.WithCooldown(-1) },
		"WithCooldown(5)":       func() { ginlock.WithCooldown(5) }, // without a unit
		"WithAcquire(WithTTL)":  func() { ginlock.WithAcquire(core.WithTTL(5)) },
		"WithRetryAfter(-1)":    func() { ginlock.WithRetryAfter(-1) },
		"WithMaxBody(0)":        func() { ginlock.WithMaxBody(0) },
		"WithLocker(nil)":       func() { ginlock.WithLocker(nil) },
		"WithSkipper(nil)":      func() { ginlock.WithSkipper(nil) },
		"WithErrorHandler(nil)": func() { ginlock.WithErrorHandler(nil) },
		"WithSuccess(nil)":      func() { ginlock.WithSuccess(nil) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: no panic", what)
				}
			}()
			make()
		}()
	}
}
