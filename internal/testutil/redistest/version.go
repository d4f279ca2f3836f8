package redistest

import (
	"fmt"
	"strings"
)

// Before reports whether the server is older than the given Redis version.
func (s *Server) Before(major, minor int) bool {
	s.t.Helper()
	info, failed := s.do("INFO", "server").Text()
	_, version, _ := strings.Cut(info, "redis_version:")
	var x, y int
	if _, err := fmt.Sscanf(version, "%d.%d", &x, &y); err != nil {
		s.t.Fatalf("redistest: the version of %v: %v, %v", s, failed, err)
	}
	return x < major || x == major && y < minor
}

// SetUser runs ACL SETUSER. It omits channel rules if the server does not support them.
func (s *Server) SetUser(name string, rules ...string) {
	s.t.Helper()
	args, channels := []any{"ACL", "SETUSER", name}, !s.Before(6, 2)
	for _, rule := range rules {
		if channels || rule != "resetchannels" && rule[0] != '&' {
			args = append(args, rule)
		}
	}
	if err := s.do(args...).Err(); err != nil {
		s.t.Fatalf("redistest: %v: %v", s, err)
	}
}
