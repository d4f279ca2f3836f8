package core_test

import (
	"log"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
)

// The option is still accepted, but it has no effect.
func ExampleWithDurableNodes() {
	var nodes []redis.UniversalClient
	for _, addr := range []string{"lock-a:6379", "lock-b:6379", "lock-c:6379"} {
		nodes = append(nodes, redis.NewClient(&redis.Options{Addr: addr}))
	}

	if _, err := core.New(core.RedLock(nodes, core.WithDurableNodes()), core.WithPrefix("shop:lock:")); err != nil {
		log.Fatal(err)
	}
}
