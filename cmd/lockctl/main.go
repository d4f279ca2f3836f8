// Lockctl inspects the locks in Redis and forces their release.
//
//	go install github.com/latchkit/latchkit/cmd/lockctl@latest
//	lockctl -redis localhost:6379 -prefix shop:lock: show order:42
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/plain"
)

const usage = `Lockctl inspects the locks in Redis and forces their release.

  lockctl [flags] ls [START]      list all locks, or those whose key begins with START
  lockctl [flags] show KEY        show the holders, the waiters and the size of a stored result
  lockctl [flags] watch [START]   like ls, repeatedly
  lockctl [flags] force KEY       release a lock, whoever holds it

KEY can be pasted from ls, a log line, the debug page or redis-cli. ls also lists the joined keys that
have START as a part. WAIT counts one waiter per engine, except the holder's engine.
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
	var conn connection
	flags := flag.NewFlagSet("lockctl", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprint(stderr, usage); flags.PrintDefaults() }
	conn.addFlags(flags)
	prefix := flags.String("prefix", "", "the `prefix` that the service passes to core.WithPrefix")
	showVersion := flags.Bool("version", false, "print the version and exit")
	flags.BoolVar(&c.json, "json", false, "print JSON, with durations in seconds")
	flags.BoolVar(&c.yes, "yes", false, "force without asking for confirmation")
	flags.DurationVar(&c.every, "every", 2*time.Second, "refresh `interval` of watch")

	words, err := parseFlags(flags, args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return nil
	case err != nil:
		return errUsage
	case *showVersion:
		_, err := fmt.Fprintln(out, "lockctl", version(), runtime.Version())
		return err
	}
	name, argument, err := parseCommand(words, c.every)
	if err != nil {
		fmt.Fprintf(stderr, "lockctl: %v\n\n", err)
		flags.Usage()
		return errUsage
	}

	if c.store, err = open(ctx, conn, *prefix); err != nil {
		return err
	}
	defer c.close()
	c.invocation = "lockctl " + conn.commandLine()
	if last, _ := utf8.DecodeLastRuneInString(*prefix); unicode.IsLetter(last) || unicode.IsDigit(last) {
		fmt.Fprintf(stderr, "lockctl: -prefix %s does not end in a separator; if the service uses %[1]s:, pass -prefix %[1]s:\n", plain.Text(*prefix, 0))
	}

	switch name {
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

// version returns the module version that the go command recorded in the binary.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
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
		argument = rest[0]
	}
	return word, argument, nil
}
