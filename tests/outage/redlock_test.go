//go:build unix

package outage_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// One of three nodes fails under a quiet service, whose requests all succeed.
func TestRedLock_LogsAFailingNode(t *testing.T) {
	skipUnless(t, false)
	log := logtest.Capture(t)

	// cause is a part of the logged error, or "" if the node must not be logged.
	withFault := func(cause string, fail func(*testing.T, *redistest.Server)) func(*testing.T) {
		return func(t *testing.T) {
			servers := redistest.StartN(t, 3)
			var nodes []redis.UniversalClient
			for _, server := range servers {
				server.SetUser("shop", "on", ">old-secret", "~*", "&*", "+@all")
				nodes = append(nodes, server.NewClient(func(o *redis.Options) { o.Username, o.Password, o.DialerRetries = "shop", "old-secret", 1 }))
			}
			s := newService(t, core.RedLock(nodes), 100)

			fail(t, servers[0])
			for i, end := 0, time.Now().Add(90*time.Second); time.Now().Before(end); i++ {
				if got := s.pay(orderName(i)).Code; got != http.StatusCreated {
					t.Errorf("request %d got %d, want 201", i, got)
				}
				time.Sleep(quietInterval)
			}

			var lines []string
			for line := range strings.Lines(log.String()) {
				if strings.Contains(line, `keeps failing" node=`+servers[0].Addr()+" ") {
					lines = append(lines, line)
				}
			}
			switch {
			case cause == "" && len(lines) > 0:
				t.Errorf("the log has %q, want no line about the node", lines)
			case cause != "" && (len(lines) != 1 || !strings.Contains(lines[0], cause) || strings.Contains(lines[0], "secret")):
				t.Errorf("the log has %q about the node, want one line with %q and no password", lines, cause)
			}
		}
	}

	runSideBySide(t, map[string]func(*testing.T){
		"it is down": withFault("connection refused", func(_ *testing.T, s *redistest.Server) { s.Kill() }),
		"it hangs":   withFault("no reply", func(t *testing.T, s *redistest.Server) { s.Pause(); t.Cleanup(s.Resume) }),
		"its password has changed": withFault("WRONGPASS", func(t *testing.T, s *redistest.Server) {
			s.SetUser("shop", "resetpass", ">new-secret")
			must(t, s.Client().ClientKillByFilter(t.Context(), "USER", "shop").Err())
		}),
		"it restarts": withFault("", func(t *testing.T, s *redistest.Server) {
			s.Kill()
			restart := time.AfterFunc(20*time.Second, func() {
				s.Restart()
				s.SetUser("shop", "on", ">old-secret", "~*", "&*", "+@all")
			})
			t.Cleanup(func() { restart.Stop() })
		}),
	})
}
