package adaptertest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/httplock"
)

func TestMissingEntry_IsNamed(t *testing.T) {
	options, keys := NetHTTPOptions, NetHTTPKeys(nil)
	options.MaxBody = nil
	options.Make(HTTPOptions{}) // must not panic, because it does not need the entry
	api := namingMissing(Idempotency[httplock.KeyFunc, httplock.Option, string]{})

	for entry, call := range map[string]func(){
		"OptionSet.MaxBody":    func() { options.Make(HTTPOptions{MaxBody: 1}) },
		"Keys.Param":           func() { keys.Make(named("order", byParam("id"))) },
		"Keys.Header":          func() { api.Keys.Header("K") },
		"Idempotency.Optional": func() { api.Optional(nil) },
	} {
		t.Run(entry, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, entry+" is not set") {
					t.Errorf("the panic is %q, want it to name %s", got, entry)
				}
			}()
			call()
		})
	}
}
