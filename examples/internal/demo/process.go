package demo

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// argsVariable is the environment variable in which Start passes the arguments to a child.
const argsVariable = "LATCHKIT_DEMO_PROCESS"

// Process is a child process of this program. It stands for an instance on another machine.
type Process struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout io.Closer
	lines  *bufio.Scanner
}

// Start starts this program again. In the new process [Child] runs with args, none of which may
// contain a newline. The child shares this process's standard error.
func Start(args ...string) (*Process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}

	// Unlike StdoutPipe, a pipe of our own can still be read after the process has exited.
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer write.Close()

	cmd := exec.Command(program)
	cmd.Env = append(os.Environ(), argsVariable+"="+strings.Join(args, "\n"))
	cmd.Stdout, cmd.Stderr = write, os.Stderr
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		read.Close()
		return nil, err
	}
	return &Process{cmd, stdin, read, bufio.NewScanner(read)}, nil
}

// Line returns the next line of the process's output, and io.EOF after the last. It must not be
// called concurrently.
func (p *Process) Line() (string, error) {
	if p.lines.Scan() {
		return p.lines.Text(), nil
	}
	_ = p.stdout.Close()
	if err := p.lines.Err(); err != nil {
		return "", err
	}
	return "", io.EOF
}

// Stop asks the process to exit and waits for it, killing it after 10 s. Its output can still be read.
func (p *Process) Stop() error {
	defer time.AfterFunc(10*time.Second, func() { _ = p.cmd.Process.Kill() }).Stop()
	_ = p.stdin.Close()
	return p.cmd.Wait()
}

// Kill ends the process at once, as a power cut would, and waits for it.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// Child runs serve and exits if this process was started by [Start]; otherwise it does nothing. Call
// it first in main and in TestMain. The context of serve ends when the parent calls Stop or dies.
func Child(serve func(ctx context.Context, out io.Writer, args []string) error) {
	text, ok := os.LookupEnv(argsVariable)
	if !ok {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // returns when the parent closes the pipe or dies
		cancel()
	}()

	if err := serve(ctx, os.Stdout, strings.Split(text, "\n")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
