package redistest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// Ports are taken from below the ephemeral range, or an outgoing connection might occupy one while
// its server is down. Cluster nodes also use port + 10000, which must be free too.
const (
	firstPort = 12000
	blockSize = 100
	blocks    = 80
	busOffset = 10000
)

// Packages are tested concurrently in separate processes. To avoid races, each process claims a
// block of ports by listening on the block's first port until it exits.
var ports struct {
	sync.Mutex
	claims []net.Listener
	free   []int // first in, first out, so that a port is not reused at once
}

// Port returns a free port that is reserved for the test until it ends.
func Port(t testing.TB) int {
	t.Helper()
	port, err := takePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { returnPort(port) })
	return port
}

func takePort() (int, error) {
	ports.Lock()
	defer ports.Unlock()
	for {
		if len(ports.free) == 0 {
			if err := claimBlock(); err != nil {
				return 0, err
			}
		}
		port := ports.free[0]
		ports.free = ports.free[1:]
		if isPortFree(port) && isPortFree(port+busOffset) { // otherwise another program uses it
			return port, nil
		}
	}
}

func returnPort(port int) {
	ports.Lock()
	defer ports.Unlock()
	ports.free = append(ports.free, port)
}

func claimBlock() error {
	offset := rand.IntN(blocks)
	for i := range blocks {
		first := firstPort + (offset+i)%blocks*blockSize
		claim, err := net.Listen("tcp", loopback(first))
		if err != nil {
			continue
		}
		ports.claims = append(ports.claims, claim)
		for port := first + 1; port < first+blockSize; port++ {
			ports.free = append(ports.free, port)
		}
		return nil
	}
	return errors.New("redistest: no free ports")
}

func isPortFree(port int) bool {
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return false
	}
	return l.Close() == nil
}

func loopback(port int) string {
	return fmt.Sprintf("127.0.0.1:%d", port)
}
