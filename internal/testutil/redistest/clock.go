package redistest

import (
	_ "embed"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// clockSource is in testdata, because a C file beside the Go files would need cgo.
//
//go:embed testdata/clock.c
var clockSource string

// buildClockLibrary compiles the library that fakes a server's clock, and returns its path.
func buildClockLibrary(t testing.TB) string {
	t.Helper()
	library := filepath.Join(t.TempDir(), "clock.so")

	// The shell splits a CC such as "ccache gcc".
	cmd := exec.Command("sh", "-c", `${CC:-cc} -shared -fPIC -x c - -o "$0"`, library)
	cmd.Stdin = strings.NewReader(clockSource)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("redistest: compile testdata/clock.c with $CC or cc: %v\n%s", err, out)
	}
	return library
}

// clockEnv returns the environment that fakes the server's clock.
func (s *Server) clockEnv() ([]string, error) {
	if !s.cfg.fakesClock {
		return nil, nil
	}
	if err := s.writeClock(s.cfg.clock); err != nil {
		return nil, err
	}
	return []string{"LD_PRELOAD=" + s.cfg.clockLibrary, "LATCHKIT_CLOCK_FILE=" + s.clockFile()}, nil
}

// SetClock changes the clock of a server started with [WithFaketime]: "+1h" and "-30s" are offsets
// from the real time, "x0.5" is half speed since its start, and "+0" is the real time. The setting
// survives restarts.
func (s *Server) SetClock(spec string) {
	s.t.Helper()
	if !s.cfg.fakesClock {
		s.t.Fatal("redistest: SetClock needs a server started with WithFaketime")
	}
	s.cfg.clock = spec
	if err := s.writeClock(spec); err != nil {
		s.t.Fatalf("redistest: %v", err)
	}

	// Valkey 9.1 reads the clock at most once a millisecond.
	time.Sleep(2 * time.Millisecond)
}

func (s *Server) clockFile() string { return filepath.Join(s.base, "clock") }

// writeClock replaces the file atomically, because the server may read it at any time.
func (s *Server) writeClock(spec string) error {
	setting, err := parseClock(spec)
	if err != nil {
		return err
	}
	content, err := binary.Append(nil, binary.NativeEndian, setting)
	if err != nil {
		return err
	}

	next := s.clockFile() + ".next"
	if err := os.WriteFile(next, content, 0o600); err != nil {
		return err
	}
	return os.Rename(next, s.clockFile())
}

// clockSetting is the content of the clock file. It has the layout of setting in testdata/clock.c.
type clockSetting struct {
	offsetMicros int64
	speed        float64
}

func parseClock(spec string) (clockSetting, error) {
	if offset, err := time.ParseDuration(spec); err == nil {
		return clockSetting{offsetMicros: offset.Microseconds(), speed: 1}, nil
	}
	if factor, ok := strings.CutPrefix(spec, "x"); ok {
		if speed, err := strconv.ParseFloat(factor, 64); err == nil && speed > 0 {
			return clockSetting{speed: speed}, nil
		}
	}
	return clockSetting{}, fmt.Errorf(`clock %q: must be an offset such as "+1h", or a positive speed such as "x0.5"`, spec)
}
