package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestList_DistantServer(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	locks, err := core.New(core.Redis(server.Client()), core.WithPrefix("shop:"))
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close(t.Context())
	for i := range 20 {
		defer mustAcquire(t, locks, fmt.Sprint("order:", i)).Release(t.Context())
	}

	proxy := server.Proxy(t)
	proxy.Latency(600 * time.Millisecond) // so that the first Inspect on a connection times out
	if out, err := lockctl(t, proxy.Addr(), "", "ls"); err != nil || strings.Count(out, "order:") != 20 {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestConnect_ClientCertificate(t *testing.T) {
	t.Parallel()
	cert, key := writeSelfSigned(t)
	port := strconv.Itoa(redistest.Port(t))
	redistest.Start(t, redistest.WithArgs("--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert))

	for _, c := range []struct {
		flags   []string
		wantErr string
	}{
		{[]string{"-cacert", cert, "-cert", cert, "-key", key}, ""},
		{[]string{"-cacert", cert}, "pass -cert and -key"},
		{[]string{"-cert", cert, "-key", key}, "with -cacert"},
		{[]string{"-key", key}, "-key requires -cert"},
		{[]string{"-cert", cert}, "-cert and -key: "},
		{[]string{"-cacert", key}, "no PEM certificate"},
	} {
		out, err := lockctl(t, "127.0.0.1:"+port, "", append(c.flags, "ls")...)
		if c.wantErr == "" && out != "no locks\n" || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%v: %v, %s", c.flags, err, out)
		}
	}
}

// writeSelfSigned writes a certificate that serves as authority, server and client, and its key.
func writeSelfSigned(t *testing.T) (certFile, keyFile string) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)

	certFile, keyFile = filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	if err := errors.Join(certErr, keyErr,
		os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return certFile, keyFile
}

func TestVersion_NeedsNoServer(t *testing.T) {
	var out bytes.Buffer
	if err := run(t.Context(), []string{"-version"}, nil, &out, &out); err != nil || !strings.HasPrefix(out.String(), "lockctl ") {
		t.Errorf("%v, %s", err, &out)
	}
}
