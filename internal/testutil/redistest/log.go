package redistest

import (
	"os"
	"path/filepath"
	"strings"
)

const logTail = 40 // lines

func (s *Server) logFile() string { return filepath.Join(s.base, "redis.log") }

// Log returns the last lines that the server has logged, across restarts.
func (s *Server) Log() string {
	all, err := os.ReadFile(s.logFile())
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(all)), "\n")
	return strings.Join(lines[max(0, len(lines)-logTail):], "\n")
}
