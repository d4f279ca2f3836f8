package redistest

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
)

// command builds the server's command line and writes the files that it needs.
func (s *Server) command() (*exec.Cmd, error) {
	if err := os.MkdirAll(s.Dir(), 0o700); err != nil {
		return nil, err
	}
	args, err := s.writeConf()
	if err != nil {
		return nil, err
	}
	if s.cfg.sentinel {
		args = append(args, "--sentinel")
	} else {
		args = slices.Concat(args, s.defaults(), s.cfg.args)
	}
	cmd := exec.Command(s.cfg.binary, args...)
	cmd.Dir = s.Dir()
	env, err := s.clockEnv()
	cmd.Env = append(os.Environ(), env...)
	return cmd, err
}

// writeConf writes the configuration file unless it exists. The server rewrites that file, and must
// find its own version after a restart.
func (s *Server) writeConf() (args []string, err error) {
	if s.cfg.conf == nil {
		return nil, nil
	}
	file := filepath.Join(s.Dir(), "server.conf")
	if _, err := os.Stat(file); os.IsNotExist(err) {
		contents := s.cfg.conf(s.port, s.Dir())
		if err := os.WriteFile(file, []byte(contents), 0o600); err != nil {
			return nil, err
		}
	}
	return []string{file}, nil
}

// defaults returns the arguments for a server without persistence. It logs to standard output, so
// that one file also has the messages from before it reads its configuration.
func (s *Server) defaults() []string {
	return []string{
		"--port", strconv.Itoa(s.port), "--bind", "127.0.0.1", "--protected-mode", "no",
		"--dir", s.Dir(), "--logfile", "", "--daemonize", "no",
		"--save", "", "--appendonly", "no",
	}
}
