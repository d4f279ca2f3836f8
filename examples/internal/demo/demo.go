// Package demo has what the examples share: a Redis to run on, and child processes of the same program.
package demo

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/embedded"
)

// Main is the main function of an example. It adds the flag -redis, parses the flags, and calls
// run with a context that SIGINT or SIGTERM cancels.
func Main(run func(ctx context.Context, out io.Writer, redisAddr string) error) {
	start("`host:port` of a Redis; an embedded one unless set", func(ctx context.Context, out io.Writer, redisAddr string) error {
		return Run(ctx, out, redisAddr, run)
	})
}

// MainWithoutEmbedded is [Main] for an example that may need no Redis. Without -redis, run gets "".
func MainWithoutEmbedded(run func(ctx context.Context, out io.Writer, redisAddr string) error) {
	start("`host:port` of a Redis for the locks", run)
}

func start(redisUsage string, run func(context.Context, io.Writer, string) error) {
	addr := flag.String("redis", "", redisUsage)
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout, *addr); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(1)
	}
}

// Run calls run with redisAddr, or with the address of an embedded Redis if that is empty.
func Run(ctx context.Context, out io.Writer, redisAddr string, run func(context.Context, io.Writer, string) error) error {
	if redisAddr == "" {
		addr, stop, err := embedded.Start()
		if err != nil {
			return err
		}
		defer stop()
		redisAddr = addr
	}
	return run(ctx, out, redisAddr)
}

// Close closes locks with a deadline of its own. The program's context has ended by then, and with
// that one Close would not wait for running work to store its result.
func Close(locks *core.Locks) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := locks.Close(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
