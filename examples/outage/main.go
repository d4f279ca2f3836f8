// Outage shows a shop that keeps selling while Redis is down. Two instances with a fallback get one
// click each for every order, lose their Redis, and get it back.
//
//	go run ./examples/outage                        on an embedded Redis
//	go run ./examples/outage -redis localhost:6379  on a real one, which keeps running
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/examples/internal/demo/link"
)

func main() {
	// The libraries would log the outage that this program causes on purpose.
	slog.SetLogLoggerLevel(slog.LevelError + 1)
	logging.Disable()

	demo.Main(run)
}

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	dir, err := os.MkdirTemp("", "outage")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	db, err := openStore(ctx, filepath.Join(dir, "shop.db"))
	if err != nil {
		return err
	}
	defer db.Close()

	network, err := link.Start(redisAddr)
	if err != nil {
		return err
	}
	defer network.Close()

	var shop []*instance
	for range 2 {
		in, err := startInstance(network.Addr(), db)
		if err != nil {
			return err
		}
		defer in.stop()
		shop = append(shop, in)
	}

	fmt.Fprintf(out, "Each route gets %d orders. Each order gets two clicks at once, one on each instance.\n", ordersPerRoute)
	for _, phase := range []struct {
		title        string
		isDown       bool
		breakerState string
	}{
		{"Redis is up", false, "closed"},
		{"Redis is down", true, "open"},
		{"Redis is back", false, "closed"},
	} {
		network.SetDown(phase.isDown)
		states, err := awaitBreakers(ctx, shop, phase.breakerState)
		if err != nil {
			return err
		}

		fmt.Fprintf(out, "\n%s. The breakers are %s.\n", phase.title, strings.Join(states, " and "))
		if err := printSales(ctx, out, shop, db); err != nil {
			return err
		}
	}
	return nil
}

// awaitBreakers returns the state of each instance's breaker once that is want.
func awaitBreakers(ctx context.Context, shop []*instance, want string) (states []string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("a breaker did not become "+want))
	defer cancel()

	for _, in := range shop {
		state := in.breakerState(ctx)
		for ; state != want; state = in.breakerState(ctx) {
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		states = append(states, state)
	}
	return states, nil
}

func printSales(ctx context.Context, out io.Writer, shop []*instance, db *store) error {
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "  the route has\tsold\trefused\tpaid twice")
	for _, route := range []struct{ name, path string }{
		{"only the locks", "/unfenced"},
		{"Fence", "/fence"},
		{"FenceAllowDegraded", "/fence-allow-degraded"},
	} {
		result, err := buy(ctx, shop, db, route.path)
		if err != nil {
			return err
		}
		fmt.Fprintf(table, "  %s\t%d\t%d\t%d\n", route.name, result.sold, result.refused, result.paidTwice)
	}
	return table.Flush()
}
