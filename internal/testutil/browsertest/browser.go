// Package browsertest opens pages in a real headless Chromium, for UI tests. It speaks the DevTools
// protocol over a pipe.
//
// Source: https://chromedevtools.github.io/devtools-protocol/
package browsertest

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// Pictures is the environment variable that names the directory for screenshots. Start skips the test
// if it is not set, because a browser is large and slow.
const Pictures = "LATCHKIT_UI"

// timeout limits each command and each wait.
const timeout = time.Minute

// Browser is a running Chromium.
type Browser struct {
	in io.Writer

	mu      sync.Mutex
	lastID  int
	waiting map[int]chan reply
	pages   map[string]*Page // by session
	exited  chan struct{}
}

type reply struct {
	Result json.RawMessage
	Error  *struct{ Message string }
}

// Start starts a Chromium that ends with the test.
func Start(t *testing.T) *Browser {
	t.Helper()
	if os.Getenv(Pictures) == "" {
		t.Skipf("%s is not set; run make test-ui", Pictures)
	}
	path := findChromium()
	if path == "" {
		t.Fatal("Chromium is not installed; run internal/tools/install-chromium.sh")
	}
	toBrowser, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	out, fromBrowser, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	// The sandbox is unavailable as root and in most containers. The pages are our own.
	cmd := exec.Command(path, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		"--no-first-run", "--log-level=3", "--remote-debugging-pipe", "--user-data-dir="+t.TempDir(), "about:blank")
	cmd.ExtraFiles = []*os.File{toBrowser, fromBrowser} // 3 and 4, as it expects
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	toBrowser.Close()
	fromBrowser.Close()
	b := &Browser{in: in, waiting: make(map[int]chan reply), pages: make(map[string]*Page), exited: make(chan struct{})}
	go b.readMessages(out)
	t.Cleanup(func() {
		_, _ = b.call("", "Browser.close", nil)
		in.Close()
		<-b.exited
		out.Close()
		_ = cmd.Wait() // The exit status does not matter.
		if t.Failed() {
			t.Logf("browser output:\n%s", stderr.String())
		}
	})
	return b
}

func findChromium() string {
	for _, name := range []string{os.Getenv("LATCHKIT_CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); name != "" && err == nil {
			return path
		}
	}
	return ""
}

// readMessages passes replies to their callers and events to their pages.
func (b *Browser) readMessages(out io.Reader) {
	defer close(b.exited)
	for in := bufio.NewReader(out); ; {
		text, err := in.ReadBytes(0)
		if err != nil {
			return
		}
		var message struct {
			ID        int
			Method    string
			SessionID string
			Params    json.RawMessage
			reply
		}
		if json.Unmarshal(bytes.TrimSuffix(text, []byte{0}), &message) != nil {
			continue
		}
		b.mu.Lock()
		if replies := b.waiting[message.ID]; replies != nil {
			delete(b.waiting, message.ID)
			replies <- message.reply
		} else if p := b.pages[message.SessionID]; p != nil {
			p.recordEventLocked(message.Method, message.Params)
		}
		b.mu.Unlock()
	}
}

// call sends a command and waits for its reply.
func (b *Browser) call(session, method string, params any) (json.RawMessage, error) {
	replies := make(chan reply, 1)
	b.mu.Lock()
	b.lastID++
	command := map[string]any{"id": b.lastID, "method": method}
	if session != "" {
		command["sessionId"] = session
	}
	if params != nil {
		command["params"] = params
	}
	text, err := json.Marshal(command)
	if err == nil {
		b.waiting[b.lastID] = replies
		_, err = b.in.Write(append(text, 0))
	}
	b.mu.Unlock()
	if err != nil {
		return nil, err
	}
	select {
	case r := <-replies:
		if r.Error != nil {
			return nil, fmt.Errorf("%s: %s", method, r.Error.Message)
		}
		return r.Result, nil
	case <-b.exited:
		return nil, errors.New("the browser has exited")
	case <-time.After(timeout):
		return nil, fmt.Errorf("%s: no reply within %v", method, timeout)
	}
}

// View is the device and the settings with which a page is opened.
type View struct {
	Width, Height int
	Phone         bool
	Dark          bool
	NoScript      bool
}

// Page is an open page.
type Page struct {
	browser *Browser
	t       *testing.T
	session string

	complaints []string // guarded by the browser's mutex
}

type object map[string]any

// Open opens url, and returns when it is loaded.
func (b *Browser) Open(t *testing.T, url string, view View) *Page {
	t.Helper()
	p := &Page{browser: b, t: t}
	target := p.do("Target.createTarget", object{"url": "about:blank"})["targetId"]
	p.session = p.do("Target.attachToTarget", object{"targetId": target, "flatten": true})["sessionId"].(string)
	b.mu.Lock()
	b.pages[p.session] = p
	b.mu.Unlock()
	t.Cleanup(func() { _, _ = b.call("", "Target.closeTarget", object{"targetId": target}) })

	scheme := "light"
	if view.Dark {
		scheme = "dark"
	}
	p.do("Runtime.enable", nil)
	p.do("Log.enable", nil)
	p.do("Page.enable", nil)
	p.do("Emulation.setScriptExecutionDisabled", object{"value": view.NoScript})
	p.do("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}})
	p.do("Emulation.setDeviceMetricsOverride", object{"width": view.Width, "height": view.Height, "deviceScaleFactor": 1, "mobile": view.Phone})
	if failure := p.do("Page.navigate", object{"url": url})["errorText"]; failure != nil {
		t.Fatalf("opening %s: %v", url, failure)
	}
	p.Want("document.readyState === 'complete' && location.href !== 'about:blank'")
	return p
}

func (p *Page) do(method string, params any) (result object) {
	p.t.Helper()
	text, err := p.browser.call(p.session, method, params)
	if err == nil {
		err = json.Unmarshal(text, &result)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	return result
}

// Eval returns the value of a JavaScript expression on the page.
func (p *Page) Eval(expression string) any {
	p.t.Helper()
	result := p.do("Runtime.evaluate", object{"expression": expression, "returnByValue": true, "awaitPromise": true})
	if failure, failed := result["exceptionDetails"]; failed {
		p.t.Fatalf("evaluating %s: %v", expression, failure)
	}
	return result["result"].(map[string]any)["value"]
}

// Want waits until an expression is true.
func (p *Page) Want(condition string) {
	p.t.Helper()
	for deadline := time.Now().Add(timeout); p.Eval(condition) != true; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.t.Fatalf("%s did not become true; the page shows\n%v", condition, p.Eval("document.documentElement.innerText"))
		}
	}
}

// Screenshot saves an image of the whole page.
func (p *Page) Screenshot(name string) {
	p.t.Helper()
	text := p.do("Page.captureScreenshot", object{"format": "png", "captureBeyondViewport": true})["data"].(string)
	picture, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = os.WriteFile(filepath.Join(os.Getenv(Pictures), name), picture, 0o600)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// Complaints returns the errors that the browser has logged: script errors, policy violations and
// failed requests.
func (p *Page) Complaints() []string {
	p.browser.mu.Lock()
	defer p.browser.mu.Unlock()
	return append([]string(nil), p.complaints...)
}

// recordEventLocked records an event of the page. The browser's mutex must be held.
func (p *Page) recordEventLocked(method string, params json.RawMessage) {
	switch method {
	case "Runtime.exceptionThrown", "Page.javascriptDialogOpening":
		p.complaints = append(p.complaints, method+": "+string(params))
	case "Log.entryAdded":
		var event struct{ Entry struct{ Level, Text string } }
		if json.Unmarshal(params, &event) == nil && event.Entry.Level == "error" {
			p.complaints = append(p.complaints, event.Entry.Text)
		}
	}
}
