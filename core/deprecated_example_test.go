package core_test

import (
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
)

// The option is still accepted, but it has no effect.
func ExampleWithDurableNodes() {
	var nodes []redis.UniversalClient
	for _, addr := range []string{"localhost:7001", "localhost:7002", "localhost:7003"} {
		client := redis.NewClient(&redis.Options{Addr: addr})
		defer client.Close()
		nodes = append(nodes, client)
	}

	backend := core.RedLock(nodes, core.WithDurableNodes())
	fmt.Println(backend.Name(), "quarantines a restarted node for", core.DefaultMaxTTL)
	// Output: redlock quarantines a restarted node for 1m0s
}
