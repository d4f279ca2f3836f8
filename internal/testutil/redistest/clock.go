package redistest

import (
	"fmt"
	"os"
	"path/filepath"
)

// clockEnv returns the environment that fakes the server's clock with libfaketime, which reads the
// time from a file on every call.
//
// Debian's redis-server hangs at start-up unless libc is preloaded too. The monotonic clock is left
// alone, as it is when an operator or NTP sets the time.
func (s *Server) clockEnv() ([]string, error) {
	if s.cfg.faketime == "" {
		return nil, nil
	}
	if err := s.writeClock(s.cfg.clock); err != nil {
		return nil, err
	}
	return []string{
		"LD_PRELOAD=" + s.cfg.faketime + ":libc.so.6",
		"FAKETIME_TIMESTAMP_FILE=" + s.clockFile(),
		"FAKETIME_NO_CACHE=1",
		"DONT_FAKE_MONOTONIC=1",          // up to libfaketime 0.9.9
		"FAKETIME_DONT_FAKE_MONOTONIC=1", // since
	}, nil
}

// SetClock changes the clock of a server started with [WithFaketime]: "+1h" and "-30s" are offsets
// from the real time, "x0.5" is half speed since its start, and "+0" is the real time. The setting
// survives restarts.
func (s *Server) SetClock(spec string) {
	s.t.Helper()
	if s.cfg.faketime == "" {
		s.t.Fatal("redistest: SetClock needs a server started with WithFaketime")
	}
	s.cfg.clock = spec
	if err := s.writeClock(spec); err != nil {
		s.t.Fatalf("redistest: %v", err)
	}
}

func (s *Server) clockFile() string { return filepath.Join(s.base, "clock") }

// writeClock replaces the file atomically, because the server may read it at any time.
func (s *Server) writeClock(spec string) error {
	if spec == "" || spec[0] == 'x' {
		spec = "+0 " + spec // libfaketime ignores a speed without an offset
	}
	next := s.clockFile() + ".next"
	if err := os.WriteFile(next, []byte(spec+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(next, s.clockFile())
}

// removeFaketimeFiles removes the shared memory that libfaketime leaves behind when it is killed.
func removeFaketimeFiles(pid int) {
	for _, kind := range []string{"faketime_shm_%d", "sem.faketime_sem_%d"} {
		_ = os.Remove(filepath.Join("/dev/shm", fmt.Sprintf(kind, pid)))
	}
}
