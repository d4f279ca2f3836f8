//go:build unix

package sqllock_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

// commitProxy forwards connections to a database, and can break one of them at its COMMIT.
type commitProxy struct {
	socket, upstream string
	nextFault        atomic.Pointer[commitFault]
}

// commitFault closes the client's connection when it sends COMMIT, and delivers that COMMIT to the
// server when deliver is closed. The client cannot know whether its transaction committed.
type commitFault struct {
	deliver chan struct{}
	done    atomic.Bool // the server has replied, or is gone
}

func startCommitProxy(t *testing.T, upstream string) *commitProxy {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "latchkit-proxy-") // the path of t.TempDir is too long for a socket
	must(t, err)
	p := &commitProxy{socket: filepath.Join(dir, sqltest.PostgresSocketName), upstream: upstream}
	listener, err := net.Listen("unix", p.socket)
	must(t, err)

	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.forward(t.Context().Done(), client) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
		os.RemoveAll(dir)
	})
	return p
}

// delayNextCommit holds the next COMMIT back until the caller closes the fault's deliver.
func (p *commitProxy) delayNextCommit() *commitFault {
	fault := &commitFault{deliver: make(chan struct{})}
	p.nextFault.Store(fault)
	return fault
}

// loseNextCommitReply delivers the next COMMIT at once, and drops its reply.
func (p *commitProxy) loseNextCommitReply() *commitFault {
	fault := p.delayNextCommit()
	close(fault.deliver)
	return fault
}

func (p *commitProxy) forward(testEnded <-chan struct{}, client net.Conn) {
	defer client.Close()
	server, err := net.Dial("unix", p.upstream)
	if err != nil {
		return
	}
	defer server.Close()

	// The copy ends when a reply cannot be delivered, or when the server is gone.
	repliesEnded := make(chan struct{})
	go func() {
		defer close(repliesEnded)
		io.Copy(client, server)
		client.Close()
	}()

	buffer := make([]byte, 16<<10)
	for {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		// pgx sends a cancel request when its connection breaks, which could abort a fault's COMMIT.
		if isCancelRequest(buffer[:n]) {
			return
		}

		var fault *commitFault
		if isCommit(buffer[:n]) {
			fault = p.nextFault.Swap(nil)
		}
		if fault == nil {
			server.Write(buffer[:n])
			continue
		}

		client.Close()
		select {
		case <-fault.deliver:
			server.Write(buffer[:n])
			<-repliesEnded
			fault.done.Store(true)
		case <-testEnded:
		}
		return
	}
}

// isCommit reports whether message is what pgx or the MySQL driver sends to commit.
func isCommit(message []byte) bool {
	return bytes.HasSuffix(message, []byte("commit\x00")) || bytes.HasSuffix(message, []byte("\x03COMMIT"))
}

// isCancelRequest reports whether message is PostgreSQL's CancelRequest: its length, then a fixed code.
func isCancelRequest(message []byte) bool {
	const code = 80877102
	return len(message) >= 8 && int(binary.BigEndian.Uint32(message)) == len(message) && binary.BigEndian.Uint32(message[4:]) == code
}
