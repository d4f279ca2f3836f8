package core_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core"
)

// Every process of a service calls Lead at its start, and one of them runs the jobs.
func ExampleLead() {
	locks := newLocal()
	ctx, stop := context.WithCancel(context.Background())
	err := core.Lead(ctx, locks, "jobs", func(ctx context.Context) error {
		fmt.Println("leads")
		stop() // the process shuts down
		<-ctx.Done()
		return ctx.Err()
	})
	fmt.Println(errors.Is(err, context.Canceled))
	// Output:
	// leads
	// true
}
