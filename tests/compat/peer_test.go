package compat

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// longWait bounds everything that is expected to happen soon.
const longWait = 30 * time.Second

// buildPeer builds the given files of the peer program against the library in libraryDir, and
// returns the path of the binary.
func buildPeer(t *testing.T, libraryDir string, files ...string) string {
	t.Helper()

	return buildPeerIn(t, newPeerModule(t, libraryDir, files...), libraryDir)
}

// newPeerModule makes a module with the given files of the peer program.
func newPeerModule(t *testing.T, libraryDir string, files ...string) string {
	t.Helper()

	dir := newModule(t, "./tests/compat/peer")
	for _, name := range files {
		writeFile(t, filepath.Join(dir, name), readFile(t, filepath.Join("peer", name)))
	}
	writeFile(t, filepath.Join(dir, "go.sum"), readFile(t, "../go.sum")+readFile(t, "../../go.sum"))
	run(t, dir, outsideWorkspace, "go", "mod", "edit", "-require="+rootModule+"@v0.0.0", "-replace="+rootModule+"="+libraryDir)
	return dir
}

// buildPeerIn builds a module of newPeerModule, and returns the path of the binary.
func buildPeerIn(t *testing.T, dir, libraryDir string) string {
	t.Helper()

	buildIn(t, dir, libraryDir, "-o", "peer", ".")
	return filepath.Join(dir, "peer")
}

// buildIn runs go build with args in a module of newPeerModule.
func buildIn(t *testing.T, dir, libraryDir string, args ...string) {
	t.Helper()

	// The library's own requirements are hidden, because those of an earlier release may be newer
	// than the workspace's. Only what it stores matters here.
	bare, overlay := filepath.Join(dir, "bare.mod"), filepath.Join(dir, "overlay.json")
	writeFile(t, bare, "module "+rootModule+"\n\ngo 1.25.0\n")
	writeFile(t, overlay, fmt.Sprintf(`{"Replace": {%q: %q}}`, filepath.Join(libraryDir, "go.mod"), bare))

	run(t, dir, outsideWorkspace, "go", append([]string{"build", "-mod=mod", "-overlay", overlay}, args...)...)
}

// startProgram starts a program that prints its address and exits when its input is closed. It
// returns the program's URL.
func startProgram(t *testing.T, binary string, args ...string) string {
	t.Helper()

	cmd := exec.Command(binary, args...)
	cmd.Env = append(cmd.Environ(), "GORACE=atexit_sleep_ms=0")
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s ended with %v, want success", binary, err)
		}
	})

	addr, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatalf("%s printed no address: %v", binary, err)
	}
	return "http://" + strings.TrimSpace(addr)
}

// A peer is a running process of the peer program.
type peer struct{ name, url string }

func startPeer(t *testing.T, binary, name, backend string, addrs []string) *peer {
	t.Helper()

	return &peer{name, startProgram(t, binary, append([]string{"-name", name, "-backend", backend}, addrs...)...)}
}

// request and response mirror the types of the peer program.
type (
	request struct {
		Key, Mode, Lease, Token, Value string
		Wait, TTL, Keep                time.Duration
	}
	response struct {
		Outcome, Lease, Value string
		Fence                 int64
		Waiters               int
	}
)

// send runs a command in the peer. A failure to reach the peer becomes the outcome.
func (p *peer) send(command string, req request) response {
	body, err := json.Marshal(req)
	if err != nil {
		return response{Outcome: err.Error()}
	}
	reply, err := http.Post(p.url+"/"+command, "application/json", bytes.NewReader(body))
	if err != nil {
		return response{Outcome: err.Error()}
	}
	defer reply.Body.Close()

	var resp response
	if err := json.NewDecoder(reply.Body).Decode(&resp); err != nil {
		return response{Outcome: reply.Status + ": " + err.Error()}
	}
	return resp
}

// want runs a command and fails the test unless it has the given outcome.
func (p *peer) want(t *testing.T, outcome, command string, req request) response {
	t.Helper()

	resp := p.send(command, req)
	if resp.Outcome != outcome {
		t.Fatalf("%s: %s %+v: got %q, want %q", p.name, command, req, resp.Outcome, outcome)
	}
	return resp
}

// acquire takes a lock. It waits, because a RedLock's release may not have reached every node.
func (p *peer) acquire(t *testing.T, key, mode string) response {
	t.Helper()

	return p.want(t, "ok", "acquire", request{Key: key, Mode: mode, Wait: longWait})
}

func (p *peer) release(t *testing.T, lease response) {
	t.Helper()

	p.want(t, "ok", "release", request{Lease: lease.Lease})
}

// wantState fails the test unless the peer's Inspect describes the key as state.
func (p *peer) wantState(t *testing.T, key, state string) {
	t.Helper()

	if got := p.want(t, "ok", "inspect", request{Key: key}).Value; got != state {
		t.Errorf("%s inspects %q as %q, want %q", p.name, key, got, state)
	}
}

// startWaiting has the peer wait for a lock, and returns the channel of the result.
func (p *peer) startWaiting(key, mode string) <-chan response {
	result := make(chan response, 1)
	go func() { result <- p.send("acquire", request{Key: key, Mode: mode, Wait: longWait}) }()
	return result
}
