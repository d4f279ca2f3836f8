package docs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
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
	dir, port := t.TempDir(), freePort(t)
	writeCertificate(t, dir)
	authority, key := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "key.pem")
	server := redistest.Start(t, redistest.WithArgs("--tls-port", port[1:], "--tls-auth-clients", "no",
		"--tls-cert-file", authority, "--tls-key-file", key, "--tls-ca-cert-file", authority))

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
		t.Errorf("%v\n%s", err, out)
	}
	began := time.Now()
	out, err := run(server.Addr())
	if took := time.Since(began); err == nil || took > 10*time.Second || !strings.Contains(out, "backend unavailable") {
		t.Errorf("without TLS it exited after %v with %v\n%s", took, err, out)
	}
}

// writeCertificate makes a certificate for this machine that vouches for itself, ca.pem, and its key, key.pem.
func writeCertificate(t *testing.T, dir string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{"ca.pem": {Type: "CERTIFICATE", Bytes: certificate}, "key.pem": {Type: "PRIVATE KEY", Bytes: secret}} {
		if err := os.WriteFile(filepath.Join(dir, file), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
