package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The documented TLS program takes a lock, and fails quickly against a server without TLS.
func TestTLSProgram_WithAndWithoutTLS(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	cert, key := redistest.NewCertificate(t).Files()
	server := redistest.Start(t, redistest.WithArgs("--tls-port", port[1:], "--tls-auth-clients", "no",
		"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert))

	// The program reads ca.pem from its working directory.
	dir := t.TempDir()
	if err := os.Symlink(cert, filepath.Join(dir, "ca.pem")); err != nil {
		t.Fatal(err)
	}

	text, err := os.ReadFile(filepath.Join(root, "docs", "redis.md"))
	if err != nil {
		t.Fatal(err)
	}
	var program string
	for _, b := range readPage("docs/redis.md", string(text)).blocks {
		if strings.Contains(b.text, "TLSConfig") {
			program = buildProgram(t, b)
		}
	}
	run := func(addr string) (string, error) {
		cmd := exec.CommandContext(t.Context(), program)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOC_REDIS="+addr)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run("127.0.0.1" + port); err != nil || out != "order 42 is locked\n" {
		t.Errorf("the program returned %v, want it to report that order 42 is locked in:\n%s", err, out)
	}
	began := time.Now()
	out, err := run(server.Addr())
	if took := time.Since(began); err == nil || took > 10*time.Second || !strings.Contains(out, "backend unavailable") {
		t.Errorf("without TLS it exited after %v with %v\n%s", took, err, out)
	}
}
