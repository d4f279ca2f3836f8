package docs

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/embedded"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// testTimeout allows for a slow machine. A correct command takes a few seconds.
const testTimeout = 5 * time.Minute

// Every command in a shell block works. Examples have their own tests, and some commands would install
// something or run this test again, so those are only checked to exist.
func TestShellCommands_Work(t *testing.T) {
	t.Parallel()
	addr := startRedis(t)
	listen := freePort(t)
	locks := newShopLocks(t, addr)
	toTestServers := strings.NewReplacer(docRedis, addr, "localhost"+docListen, "127.0.0.1"+listen, " "+docListen, " 127.0.0.1"+listen)
	seen, tutorial := map[string]bool{}, tutorialBlocks(t) // the tutorial has its own test
	for _, p := range allPages(t) {
		for _, b := range p.blocks {
			if b.lang != "sh" || slices.Contains(tutorial, b) {
				continue
			}
			for i, line := range strings.Split(strings.TrimSpace(b.text), "\n") {
				command, _, _ := strings.Cut(line, " #")
				command = strings.TrimSpace(command)
				if command == "" || seen[command] {
					continue
				}
				seen[command] = true
				t.Run(command, func(t *testing.T) {
					if _, err := locks.Acquire(t.Context(), "order:42"); err != nil && !errors.Is(err, core.ErrNotAcquired) {
						t.Fatal(err) // commands inspect this order, and one force-releases it
					}
					if err := checkCommand(t, strings.Fields(toTestServers.Replace(command)), "127.0.0.1"+listen, locks); err != nil {
						t.Errorf("%s:%d: checking the command: %v", b.page, b.line+i, err)
					}
				})
			}
		}
	}
	if len(seen) < 8 {
		t.Errorf("found %d commands", len(seen))
	}
}

// checkCommand runs a command, or checks that its target exists.
func checkCommand(t *testing.T, words []string, listen string, locks *core.Locks) error {
	if words[0] == "lockctl" { // installed by a command before
		words = append([]string{"go", "run", "./cmd/lockctl"}, words[1:]...)
	}
	switch name := strings.Join(words[:2], " "); name {
	case "go run":
		if runsForever(words) {
			return runUntilFirstLine(t, buildPackage(t, words[2]), words[3:]...)
		}
		if strings.HasPrefix(words[2], "./examples/") {
			_, err := os.Stat(filepath.Join(root, words[2], "main_test.go"))
			return err
		}
		return runCommand(t, buildPackage(t, words[2]), words[3:]...)
	case "go get", "go install":
		path, _, _ := strings.Cut(words[2], "@")
		folder, ours := strings.CutPrefix(path, module)
		if _, err := os.Stat(filepath.Join(root, folder)); err != nil || !ours {
			return fmt.Errorf("%s is not a package of this repository: %w", words[2], err)
		}
	case "go mod":
		if words[2] == "edit" && words[4] != module+"=../latchkit" {
			return fmt.Errorf("%q does not replace %s", words[4], module)
		}
	case "go test":
		_, err := os.Stat(filepath.Join(root, words[2]))
		return err
	case "curl -i":
		path := strings.TrimPrefix(words[len(words)-1], listen)
		if path == "/orders/42/payments" || path == "/orders/1/pay" {
			return nil // the tests of examples/payments and examples/checkout send these requests
		}
		startService(t, listen, exec.Command(buildPackage(t, "./examples/quickstart"), "-serve", listen))
		resp, err := http.Post("http://"+listen+path, "", nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("got %s", resp.Status)
		}
	case "curl -H": // the debug page
		server := httptest.NewServer(httplock.DebugHandler(locks))
		defer server.Close()
		target, err := url.Parse(strings.Trim(words[len(words)-1], "'"))
		if err != nil {
			return err
		}
		return getJSON(t.Context(), server.URL+target.RequestURI())
	default:
		if words[0] != "make" {
			return fmt.Errorf("checkCommand has no case for %q", name)
		}
		makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
		if err != nil || !regexp.MustCompile(`(?m)^`+words[1]+`:`).Match(makefile) {
			return fmt.Errorf("no target %s, %w", words[1], err)
		}
	}
	return nil
}

// runsForever reports whether a command runs until it is interrupted.
func runsForever(words []string) bool {
	return slices.Contains(words, "-serve") || slices.Contains(words, "watch")
}

func runCommand(t *testing.T, name string, args ...string) error {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = root
	cmd.Stdin = strings.NewReader("yes\n") // for commands that ask for confirmation
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	if len(bytes.TrimSpace(out)) == 0 {
		return errors.New("the command printed nothing")
	}
	return nil
}

// runUntilFirstLine runs an endless command until it prints a line.
func runUntilFirstLine(t *testing.T, program string, args ...string) error {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewScanner(stdout)
	if !lines.Scan() {
		err = fmt.Errorf("the command printed nothing: %w", lines.Err())
	}
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	return err
}

// The documented nightly job runs on one of three instances. Each tries once, whatever the hour.
func TestNightlyJob_RunsOnce(t *testing.T) {
	t.Parallel()
	addr := startRedis(t)
	text, err := os.ReadFile(filepath.Join(root, "docs", "jobs.md"))
	if err != nil {
		t.Fatal(err)
	}
	job := readPage("docs/jobs.md", string(text)).blocks[0]
	job.text = replaceOnce(t, job.text, "select {", "exit()\nselect {")
	job.text = replaceOnce(t, job.text, "now.Hour() >= 2", "now.Hour() >= 0")
	program := buildProgram(t, job)
	outputs := make(chan string)
	for range 3 {
		go func() {
			cmd := exec.CommandContext(t.Context(), program)
			cmd.Env = append(os.Environ(), "DOC_REDIS="+addr)
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Error(err)
			}
			outputs <- string(out)
		}()
	}
	if all := <-outputs + <-outputs + <-outputs; strings.Count(all, "\n") != 1 || !strings.Contains(all, "making the report") {
		t.Errorf("three instances printed\n%s", all)
	}
}

func getJSON(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var page struct{}
	return json.NewDecoder(resp.Body).Decode(&page)
}

// newShopLocks returns an engine with the prefix that the documented commands use.
func newShopLocks(t *testing.T, addr string) *core.Locks {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { _ = rdb.Close() })
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // frees what is held
		_ = locks.Close(ctx)
	})
	return locks
}

func startRedis(t *testing.T) string {
	t.Helper()
	addr, stop, err := embedded.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return addr
}

// freePort returns a port that is reserved for the test, with a colon before it.
func freePort(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf(":%d", redistest.Port(t))
}
