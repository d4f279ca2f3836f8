package redistest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// Certificate is a self-signed certificate for 127.0.0.1, which servers and clients can both use.
type Certificate struct {
	pair              tls.Certificate
	certFile, keyFile string
}

// NewCertificate creates a certificate in the test's temporary directory.
func NewCertificate(t testing.TB) *Certificate {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("redistest: certificate: %v", err)
		}
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		DNSNames:     []string{"localhost"},
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(24 * time.Hour),
	}
	template.Subject.CommonName = "redistest"
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	check(err)
	keyDER, err := x509.MarshalECPrivateKey(key)
	check(err)

	dir := t.TempDir()
	c := &Certificate{certFile: filepath.Join(dir, "cert.pem"), keyFile: filepath.Join(dir, "key.pem")}
	check(os.WriteFile(c.certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), 0o600))
	check(os.WriteFile(c.keyFile, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), 0o600))
	c.pair, err = tls.LoadX509KeyPair(c.certFile, c.keyFile)
	check(err)
	return c
}

// Config returns a configuration that presents the certificate and trusts it.
func (c *Certificate) Config() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(c.pair.Leaf)
	return &tls.Config{Certificates: []tls.Certificate{c.pair}, RootCAs: roots, ServerName: "127.0.0.1"}
}

// Files returns the paths of the certificate and of its key, in PEM format.
func (c *Certificate) Files() (certFile, keyFile string) { return c.certFile, c.keyFile }

// StartTLS starts a server that also listens on tlsAddr, where it requires TLS and a client
// certificate.
func StartTLS(t testing.TB, c *Certificate) (s *Server, tlsAddr string) {
	t.Helper()
	port := Port(t)
	s = Start(t, WithArgs("--tls-port", strconv.Itoa(port),
		"--tls-cert-file", c.certFile, "--tls-key-file", c.keyFile, "--tls-ca-cert-file", c.certFile))
	return s, loopback(port)
}
