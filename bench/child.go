package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// The roles in which this program runs as a child of itself. Each takes its settings as JSON in the
// first argument, and prints its result as JSON.
const (
	scenarioRole  = "scenario"
	contenderRole = "contender"
	waitersRole   = "waiters"
	proxyRole     = "proxy"
	distantRole   = "distant-postgres"
)

func runChild(role, settings string) {
	switch role {
	case scenarioRole:
		serveRole(settings, runScenario)
	case contenderRole:
		serveRole(settings, runContender)
	case waitersRole:
		serveRole(settings, runWaiters)
	case proxyRole:
		serveRole(settings, runProxy)
	case distantRole:
		serveRole(settings, runDistantPostgres)
	default:
		check(fmt.Errorf("unknown role %q", role))
	}
}

func serveRole[Settings, Result any](text string, run func(Settings) Result) {
	var settings Settings
	check(json.Unmarshal([]byte(text), &settings))
	check(json.NewEncoder(os.Stdout).Encode(run(settings)))
}

func childCommand(role string, settings any) []string {
	program, err := os.Executable()
	check(err)
	text, err := json.Marshal(settings)
	check(err)
	return []string{program, "-role", role, string(text)}
}

// child is a process that prepares itself, reports that it is ready, and waits for the parent's
// signal before it does the part that is measured.
type child struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout *bufio.Reader
}

func startChild(role string, settings any) *child {
	argv := childCommand(role, settings)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr

	stdin, err := cmd.StdinPipe()
	check(err)
	stdout, err := cmd.StdoutPipe()
	check(err)
	check(cmd.Start())
	return &child{cmd, stdin, bufio.NewReader(stdout)}
}

func (c *child) waitUntilReady() { c.readLine() }

func (c *child) readLine() string {
	line, err := c.stdout.ReadString('\n')
	check(err)
	return strings.TrimSuffix(line, "\n")
}

// keepUntilCleanup waits until a child that only serves is ready, and ends it after the scenario.
func (b *bench) keepUntilCleanup(c *child) {
	c.waitUntilReady()
	b.Cleanup(func() {
		c.proceed()
		c.finish(10*time.Second, new(struct{}))
	})
}

// proceed signals the child by closing its input, so the parent's death has the same effect.
func (c *child) proceed() { check(c.stdin.Close()) }

// finish decodes the child's result. It kills a child that has none after timeout.
func (c *child) finish(timeout time.Duration, result any) {
	defer time.AfterFunc(timeout, func() { _ = c.cmd.Process.Kill() }).Stop()

	err := json.NewDecoder(c.stdout).Decode(result)
	check(c.cmd.Wait())
	check(err)
}

// waitForParent is the child's side of waitUntilReady and proceed.
func waitForParent() {
	fmt.Println("ready")
	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
}
