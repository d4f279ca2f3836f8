package main

import (
	"bytes"
	"fmt"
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
		t.Errorf("ls returned %v, want 20 orders in:\n%s", err, out)
	}
}

func TestConnect_ClientCertificate(t *testing.T) {
	t.Parallel()
	certificate := redistest.NewCertificate(t)
	cert, key := certificate.Files()
	_, addr := redistest.StartTLS(t, certificate)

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
		out, err := lockctl(t, addr, "", append(c.flags, "ls")...)
		if c.wantErr == "" && out != "no locks\n" || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("ls with %v returned %v and printed %q; want the error %q, or without one no locks", c.flags, err, out, c.wantErr)
		}
	}
}

func TestVersion_NeedsNoServer(t *testing.T) {
	var out bytes.Buffer
	if err := run(t.Context(), []string{"-version"}, nil, &out, &out); err != nil || !strings.HasPrefix(out.String(), "lockctl ") {
		t.Errorf("-version returned %v and printed %q, want lockctl and its version", err, &out)
	}
}
