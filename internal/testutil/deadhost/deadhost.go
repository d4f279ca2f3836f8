//go:build unix

// Package deadhost makes a port of 127.0.0.1 drop packets, so that a dial times out instead of being
// refused. The port has a listener that accepts nothing and whose queue is full.
package deadhost

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Start returns a port that drops packets until the test ends.
func Start(t testing.TB) (port int) {
	t.Helper()
	port, _ = start(t, 0)
	return port
}

// StartAt makes a free port drop packets, until stop is called or the test ends.
func StartAt(t testing.TB, port int) (stop func()) {
	t.Helper()
	_, stop = start(t, port)
	return stop
}

func start(t testing.TB, wantedPort int) (port int, stop func()) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("deadhost: %v", err)
		}
	}

	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	must(err)
	syscall.CloseOnExec(socket)
	stop = sync.OnceFunc(func() { _ = syscall.Close(socket) })
	t.Cleanup(stop)

	must(syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)) // a server may just have left the port
	must(syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: wantedPort}))
	must(syscall.Listen(socket, 1))
	address, err := syscall.Getsockname(socket)
	must(err)
	port = address.(*syscall.SockaddrInet4).Port

	for range 10 {
		conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), 500*time.Millisecond)
		if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
			return port, stop
		}
		must(err)
		t.Cleanup(func() { _ = conn.Close() })
	}
	t.Fatal("deadhost: the listener accepts connections, want it to drop them once its queue is full")
	return 0, nil
}
