package echolock

import (
	"reflect"
	"sync"
	"testing"

	"github.com/labstack/echo/v4"
)

// If echo renamed its mutex, only the race detector would notice that storedKeys no longer takes it.
func TestTimeout_ContextHasItsMutex(t *testing.T) {
	field := fieldOf(echo.New().NewContext(nil, nil), "lock")
	if !field.IsValid() || field.Type() != reflect.TypeFor[sync.RWMutex]() {
		t.Error("echo's context has no sync.RWMutex named lock; update storedKeys")
	}
}
