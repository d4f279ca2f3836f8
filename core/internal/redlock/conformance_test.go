package redlock

import (
	"testing"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestConformance_InMemory(t *testing.T) {
	_, nodes := newNodes(5)
	drivertest.Run(t, func(t *testing.T) driver.Backend { return newEnrolled(t, nodes) })
}

func TestConformance_Redis(t *testing.T) {
	servers := redistest.StartN(t, 5)
	drivertest.Run(t, func(t *testing.T) driver.Backend { return newEnrolled(t, Redis(clients(servers))) })
}
