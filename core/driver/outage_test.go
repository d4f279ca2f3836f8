package driver_test

import (
	"fmt"

	"github.com/latchkit/latchkit/core/driver"
)

func ExampleIsOutage() {
	refused := fmt.Errorf("%w: connection refused", driver.ErrUnsent)
	fmt.Println(driver.IsOutage(refused))
	fmt.Println(driver.IsOutage(driver.ErrInconclusive))
	fmt.Println(driver.IsOutage(driver.ErrDenied))
	// Output:
	// true
	// false
	// false
}

func ExampleInconclusive() {
	// The server may be healthy, so a fallback must not take over.
	err := driver.Inconclusive(fmt.Errorf("%w: no free connection", driver.ErrUnsent))
	fmt.Println(err)
	fmt.Println(driver.IsOutage(err))
	// Output:
	// latchkit: backend unavailable: no free connection
	// false
}
