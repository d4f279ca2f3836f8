// Lockctl inspects the locks in Redis and forces their release.
//
//	go install github.com/latchkit/latchkit/cmd/lockctl@latest
//	lockctl -redis localhost:6379 -prefix shop: show order:42
package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/plain"
)

const usage = `Lockctl inspects the locks in Redis and forces their release.

  lockctl [flags] ls [START]      list all locks, or those whose key begins with START
  lockctl [flags] show KEY        show the holders, the waiters and the size of a stored result
  lockctl [flags] watch [START]   like ls, repeatedly
  lockctl [flags] force KEY       release a lock, whoever holds it

KEY is written as ls prints it. WAIT counts one waiter per process, except the holder's process.
Exit codes: 0 success, 1 failure, 2 usage error, 3 KEY is free.

`

const (
	exitFailure = 1
	exitUsage   = 2
	exitNotHeld = 3
)

var errNotHeld = errors.New("the key is not held")

// errUsage is returned after the usage text has been printed.
var errUsage = errors.New("usage")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	redis.SetLogger(discardLogger{})
	switch err := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr); {
	case errors.Is(err, errUsage):
		os.Exit(exitUsage)
	case errors.Is(err, errNotHeld):
		fmt.Fprintln(os.Stderr, "lockctl:", err)
		os.Exit(exitNotHeld)
	case err != nil:
		fmt.Fprintln(os.Stderr, "lockctl:", err)
		os.Exit(exitFailure)
	}
}

// discardLogger silences go-redis, whose errors lockctl reports itself.
type discardLogger struct{}

func (discardLogger) Printf(context.Context, string, ...any) {}

// command holds the flags and the streams of one invocation.
type command struct {
	*store
	json  bool
	yes   bool
	every time.Duration
	in    io.Reader
	out   io.Writer

	stderr     io.Writer // for errors that do not end the command
	invocation string    // the start of the command line in a hint
}

func run(ctx context.Context, args []string, in io.Reader, out, stderr io.Writer) error {
	c := command{in: in, out: out, stderr: stderr}
	flags := flag.NewFlagSet("lockctl", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprint(stderr, usage); flags.PrintDefaults() }
	address := flags.String("redis", "",
		"`host:port` or a redis:// or rediss:// URL (default $REDIS_URL, then localhost:6379)")
	prefix := flags.String("prefix", "", "the `prefix` that the service passes to core.WithPrefix")
	flags.BoolVar(&c.json, "json", false, "print JSON, with durations in seconds")
	flags.BoolVar(&c.yes, "yes", false, "force without asking for confirmation")
	flags.DurationVar(&c.every, "every", 2*time.Second, "refresh `interval` of watch")
	words, err := parseFlags(flags, args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return nil
	case err != nil:
		return errUsage
	}
	word, argument, err := parseCommand(words, c.every)
	if err != nil {
		fmt.Fprintf(stderr, "lockctl: %v\n\n", err)
		flags.Usage()
		return errUsage
	}
	// $REDIS_URL is not the flag's default, because the usage text would print its password.
	if c.store, err = open(ctx, cmp.Or(*address, os.Getenv("REDIS_URL"), "localhost:6379"), *prefix); err != nil {
		return err
	}
	defer c.close()
	if c.invocation = "lockctl "; *address != "" && !strings.Contains(*address, "@") { // "@" means there is a password.
		c.invocation += "-redis " + shellQuote(*address) + " "
	}
	if last, _ := utf8.DecodeLastRuneInString(*prefix); unicode.IsLetter(last) || unicode.IsDigit(last) {
		name := plain.Text(*prefix, 0)
		fmt.Fprintf(stderr, "lockctl: -prefix %s does not end in a separator; if the service uses %[1]s:, pass -prefix %[1]s:\n", name)
	}
	switch word {
	case "ls":
		return c.list(ctx, argument)
	case "watch":
		return c.watch(ctx, argument)
	case "show":
		return c.show(ctx, argument)
	default:
		return c.force(ctx, argument)
	}
}

// parseFlags accepts flags before and after the arguments. "--" marks the next one as an argument.
func parseFlags(flags *flag.FlagSet, args []string) (words []string, err error) {
	for {
		if err := flags.Parse(args); err != nil {
			return nil, err
		}
		if flags.NArg() == 0 {
			return words, nil
		}
		words = append(words, flags.Arg(0))
		args = flags.Args()[1:]
	}
}

func parseCommand(args []string, every time.Duration) (word, argument string, err error) {
	if len(args) == 0 {
		return "", "", errors.New("missing command: ls, show, watch or force")
	}
	if every < 100*time.Millisecond {
		return "", "", fmt.Errorf("-every %v: must be at least 100ms", every)
	}
	word, rest := args[0], args[1:]
	switch word {
	case "ls", "watch":
		if len(rest) > 1 {
			return "", "", fmt.Errorf("%s takes at most one key prefix", word)
		}
	case "show", "force":
		if len(rest) != 1 || rest[0] == "" {
			return "", "", fmt.Errorf("%s takes one key", word)
		}
	default:
		return "", "", fmt.Errorf("unknown command %q: must be ls, show, watch or force", word)
	}
	if len(rest) == 1 {
		argument, err = plain.Read(rest[0])
	}
	return word, argument, err
}

func (c *command) list(ctx context.Context, pattern string) error {
	all, err := c.locks(ctx, pattern)
	if err != nil && len(all) == 0 {
		return err
	}
	return errors.Join(c.print(all, 0), err) // One master of a Cluster may be down.
}

// watch lists the locks until it is interrupted, and keeps running through an outage. In a terminal
// each list replaces the previous one.
func (c *command) watch(ctx context.Context, pattern string) error {
	height := 0
	if !c.json && isTerminal(c.out) {
		_, height = terminalSize()
	}
	for round := 0; ; round++ {
		all, err := c.locks(ctx, pattern)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && len(all) == 0 && round == 0:
			return err
		}
		if height > 0 {
			fmt.Fprint(c.out, "\x1b[H\x1b[2J") // Move the cursor home and clear the screen.
		}
		if !c.json {
			fmt.Fprintf(c.out, "%s   %s, every %v\n\n", time.Now().Format(time.TimeOnly), c.address, c.every)
		}
		if err != nil {
			fmt.Fprintln(c.stderr, "lockctl:", err)
		}
		if err == nil || len(all) > 0 && !c.json { // A script would take a partial list for complete.
			if err := c.print(all, height-4); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(c.every):
		}
		if height == 0 && !c.json {
			fmt.Fprintln(c.out)
		}
	}
}

func (c *command) show(ctx context.Context, key string) error {
	info, err := c.engine.Inspect(ctx, key)
	if err != nil {
		return err
	}
	free := !info.Held && !info.Completed
	var similar []hint
	if free {
		similar = c.findSimilar(ctx, key)
	}
	if c.json {
		err = c.encode(describe(info, similar))
	} else {
		err = errors.Join(printLock(c.out, info), c.printHints(similar))
	}
	if err == nil && free {
		err = fmt.Errorf("%s: %w", plain.Text(key, 0), errNotHeld)
	}
	return err
}

func (c *command) force(ctx context.Context, key string) error {
	info, err := c.engine.Inspect(ctx, key)
	if err != nil {
		return err
	}
	name := plain.Text(key, 0)
	free := fmt.Errorf("%s: %w", name, errNotHeld)
	if !info.Held && !info.Completed {
		if c.json {
			return free
		}
		return errors.Join(c.printHints(c.findSimilar(ctx, key)), free)
	}
	if !c.yes {
		ask := c.out
		if c.json {
			ask = c.stderr
		}
		if err := printLock(ask, info); err != nil {
			return err
		}
		then := "The holder keeps working until its next renewal fails, and another holder may start at once."
		if info.Completed {
			then = "The stored result is deleted, and the next request runs the work again."
		}
		fmt.Fprintf(ask, "\n%s\nForce the release? (yes/no) ", then)
		if c.readLine(ctx) != "yes" {
			return fmt.Errorf("%s: not released", name)
		}
		switch now, err := c.engine.Inspect(ctx, key); { // The confirmation covers only what was shown.
		case err != nil:
			return err
		case !now.Held && !now.Completed:
			return free
		case !sameHolders(info, now):
			return fmt.Errorf("%s: not released, because the holder has changed", name)
		}
	}
	if err := c.engine.ForceRelease(ctx, key); err != nil {
		return err
	}
	if c.json {
		return c.encode(map[string]any{"key": key, "forced": true})
	}
	if _, err := fmt.Fprintf(c.out, "%s: free\n", name); err != nil {
		return err
	}
	return c.printHints(c.findSimilar(ctx, key))
}

// readLine reads a line of input. It returns "" if ctx ends first.
func (c *command) readLine(ctx context.Context) string {
	line := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(c.in).ReadString('\n')
		line <- strings.TrimSpace(text)
	}()
	select {
	case text := <-line:
		return text
	case <-ctx.Done():
		fmt.Fprintln(c.out)
		return ""
	}
}

// sameHolders reports whether a and b have the same state and holders. It ignores their order,
// which changes with every renewal.
func sameHolders(a, b core.Info) bool {
	return a.Completed == b.Completed && a.Foreign == b.Foreign && a.Kind == b.Kind && slices.Equal(holderIDs(a), holderIDs(b))
}

func holderIDs(info core.Info) (all []string) {
	for _, h := range info.Holders {
		all = append(all, fmt.Sprintf("%d %q %q", h.Since.UnixNano(), h.Label, h.Note))
	}
	slices.Sort(all)
	return all
}

// print prints locks. A maxRows above 0 limits the table.
func (c *command) print(all []core.Info, maxRows int) error {
	if c.json {
		entries := make([]entry, 0, len(all))
		for _, info := range all {
			entries = append(entries, describe(info, nil))
		}
		return c.encode(entries)
	}
	return printLocks(c.out, all, maxRows)
}

func (c *command) encode(v any) error { return json.NewEncoder(c.out).Encode(v) }
