//go:build unix

package sqltest

import "syscall"

// Kill ends the server at once, and keeps its files for [Server.Restart].
func (s *Server) Kill() { s.kill() }

// Restart starts a server after [Server.Kill].
func (s *Server) Restart() error { return s.start() }

// BeginShutdown makes a PostgreSQL reject new connections. It exits when the last one has closed.
func (s *Server) BeginShutdown() error { return s.process.Signal(syscall.SIGTERM) }
