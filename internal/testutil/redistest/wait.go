package redistest

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

const (
	minPollInterval = 5 * time.Millisecond
	maxPollInterval = 100 * time.Millisecond

	startTimeout = 20 * time.Second // for one server, on a machine that is busy with other packages' tests
	groupTimeout = 60 * time.Second // for servers that have to discover each other
)

// poll calls try until it returns nil. After limit it returns the last error.
func poll(limit time.Duration, try func() error) error {
	began := time.Now()
	for {
		err := try()
		if err == nil {
			return nil
		}
		if time.Since(began) > limit {
			return fmt.Errorf("after %v: %w", limit, err)
		}

		// Most attempts open connections, which is too dear to repeat constantly for seconds.
		time.Sleep(min(max(time.Since(began)/8, minPollInterval), maxPollInterval))
	}
}

// mustPoll is like poll, and fails the test on a timeout.
func mustPoll(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := poll(groupTimeout, try); err != nil {
		t.Fatalf("redistest: %s: %v", what, err)
	}
}

// ping sends PING on a new connection. NOAUTH also shows that the server is up.
func ping(addr string) error {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	if _, err := conn.Write([]byte("PING\r\n")); err != nil {
		return err
	}
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return err
	}
	if strings.HasPrefix(reply, "+PONG") || strings.HasPrefix(reply, "-NOAUTH") {
		return nil
	}
	return fmt.Errorf("PING: %s", strings.TrimSpace(reply))
}
