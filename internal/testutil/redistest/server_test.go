package redistest_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestServersAreIndependent(t *testing.T) {
	servers := redistest.StartN(t, 3)
	for _, s := range servers {
		rdb := s.Client()
		if n := rdb.DBSize(t.Context()).Val(); n != 0 {
			t.Errorf("%v starts with %d keys", s, n)
		}
		rdb.Set(t.Context(), "key", s.Addr(), 0)
	}
	for _, s := range servers {
		if got := s.Client().Get(t.Context(), "key").Val(); got != s.Addr() {
			t.Errorf("%v holds %q", s, got)
		}
	}
}

func TestArgs(t *testing.T) {
	s := redistest.Start(t, redistest.WithArgs("--maxmemory", "2mb"))
	if got := s.Client().ConfigGet(t.Context(), "maxmemory").Val()["maxmemory"]; got != "2097152" {
		t.Errorf("maxmemory is %q", got)
	}
}

func TestPauseAndResume(t *testing.T) {
	s := redistest.Start(t)
	rdb := s.NewClient(failFast)
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
	s.Pause()
	if err := rdb.Ping(t.Context()).Err(); err == nil {
		t.Error("a paused server replies")
	}
	s.Resume()
	retryFor(t, 5*time.Second, func() error { return rdb.Ping(t.Context()).Err() })
}

func TestRestart_LosesData(t *testing.T) {
	s := redistest.Start(t)
	s.Client().Set(t.Context(), "key", "value", 0)
	addr, pid := s.Addr(), s.Pid()

	s.Kill()
	if s.Pid() != 0 {
		t.Errorf("killed, and pid %d runs", s.Pid())
	}
	if err := s.NewClient(failFast).Ping(t.Context()).Err(); err == nil {
		t.Error("a killed server replies")
	}
	s.Restart()
	if s.Addr() != addr || s.Pid() == pid || s.Pid() == 0 {
		t.Errorf("restarted on %s with pid %d, was %s and %d", s.Addr(), s.Pid(), addr, pid)
	}
	if err := s.Client().Get(t.Context(), "key").Err(); !errors.Is(err, redis.Nil) {
		t.Errorf("the key has survived: %v", err)
	}
}

func TestWithPersistence_KeepsData(t *testing.T) {
	s := redistest.Start(t, redistest.WithPersistence())
	s.Client().Set(t.Context(), "key", "value", 0)
	s.Kill()
	s.Restart()
	if got := s.Client().Get(t.Context(), "key").Val(); got != "value" {
		t.Errorf("after Restart: %q", got)
	}
	s.RestartEmpty()
	if n := s.Client().DBSize(t.Context()).Val(); n != 0 {
		t.Errorf("after RestartEmpty: %d keys", n)
	}
}

func TestPausedServerRestartsAndStops(t *testing.T) {
	s := redistest.Start(t)
	s.Pause()
	s.Restart()
	if err := s.Client().Ping(t.Context()).Err(); err != nil {
		t.Error(err)
	}
	s.Pause()
	s.Stop()
	if s.Pid() != 0 {
		t.Error("stopped, and runs")
	}
	if !strings.Contains(s.Log(), "User requested shutdown") {
		t.Errorf("did not end by itself:\n%s", s.Log())
	}
}

// recorder is a test that records its failure.
type recorder struct {
	testing.TB
	fatal string
}

func (r *recorder) Fatalf(format string, args ...any) { r.fatal = format; panic(r) }
func (r *recorder) Skip(...any)                       { r.fatal = "skipped"; panic(r) }

func (r *recorder) run(f func()) {
	defer func() {
		if p := recover(); p != nil && p != any(r) {
			panic(p)
		}
	}()
	f()
}

func TestBadArgumentsFailAtOnce(t *testing.T) {
	redistest.Start(t) // skips unless the run has named Redis
	r := &recorder{TB: t}
	began := time.Now()
	r.run(func() { redistest.Start(r, redistest.WithArgs("--no-such-directive", "1")) })
	if r.fatal == "" || time.Since(began) > 10*time.Second {
		t.Errorf("got %q after %v", r.fatal, time.Since(began))
	}
}

func TestWithoutRedis(t *testing.T) {
	missing := redistest.WithBinary("no-such-redis-server")
	for require, want := range map[string]string{"": "skipped", "1": "LATCHKIT_REQUIRE_REDIS=1, and there is no Redis: %v"} {
		t.Setenv("LATCHKIT_REQUIRE_REDIS", require)
		r := &recorder{TB: t}
		r.run(func() { redistest.Start(r, missing) })
		if r.fatal != want {
			t.Errorf("LATCHKIT_REQUIRE_REDIS=%q: got %q, want %q", require, r.fatal, want)
		}
	}
}

func TestStart_SkipsAnInstalledServerThatIsNotNamed(t *testing.T) {
	redistest.Start(t)

	for variable, opts := range map[string][]redistest.Option{
		"LATCHKIT_REQUIRE_REDIS":    nil,
		"LATCHKIT_REQUIRE_FAKETIME": {redistest.WithFaketime("+0")},
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, "")
			r := &recorder{TB: t}
			r.run(func() { redistest.Start(r, opts...) })
			if r.fatal != "skipped" {
				t.Errorf("got %q, want a skip", r.fatal)
			}
		})
	}
}

func TestDirHoldsPersistence(t *testing.T) {
	s := redistest.Start(t, redistest.WithPersistence())
	files, err := os.ReadDir(s.Dir())
	if err != nil || len(files) == 0 {
		t.Errorf("got %v, %v", files, err)
	}
}
