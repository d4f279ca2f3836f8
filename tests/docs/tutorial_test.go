package docs

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

const tutorialPage = "docs/getting-started.md"

// tutorialStep is one run of the tutorial's service.
type tutorialStep struct {
	files    map[string]string
	requests block // the commands that are sent to it
	output   block // of the commands, or of the service if it is plain text
}

// tutorialBlocks returns the blocks of the numbered sections.
func tutorialBlocks(t *testing.T) []block {
	t.Helper()
	text, _, found := strings.Cut(readText(t, tutorialPage), "\n## A plain lock\n")
	if !found {
		t.Fatal("found no end of the tutorial")
	}
	return readPage(tutorialPage, text).blocks
}

// tutorialBackends are the choices of the first step, each with the text that marks its backend.go.
var tutorialBackends = map[string]string{"redis": "core.Redis(", "postgres": "pglock.Backend("}

// readTutorial follows the tutorial as a reader with that backend would, and returns its steps.
func readTutorial(t *testing.T, backend string) (steps []tutorialStep) {
	t.Helper()
	files := map[string]string{}
	var step tutorialStep
	for _, b := range tutorialBlocks(t) {
		switch {
		case strings.Contains(b.text, "func newBackend()"):
			if strings.Contains(b.text, tutorialBackends[backend]) {
				files["backend.go"] = b.text
			}
		case b.lang == "go":
			editTutorial(t, files, b)
		case b.lang == "sh" && strings.HasPrefix(b.text, "curl "):
			step.requests = b
		case b.lang == "sh":
			if !regexp.MustCompile(`^(go mod init \w+\n)?(go mod tidy\n)?go run \.\n$`).MatchString(b.text) {
				t.Fatalf("%s:%d: these commands do not just start the service", b.page, b.line)
			}
			step = tutorialStep{files: maps.Clone(files)}
		default:
			step.output = b
			steps = append(steps, step)
		}
	}
	if len(steps) != 3 {
		t.Fatalf("found %d steps", len(steps))
	}
	return steps
}

// editTutorial puts a block where the text above it says.
func editTutorial(t *testing.T, files map[string]string, b block) {
	t.Helper()
	replaceLine := func(start, replacement string) {
		line := regexp.MustCompile(`(?m)^\t` + regexp.QuoteMeta(start) + `.*\n`)
		if n := len(line.FindAllString(files["main.go"], -1)); n != 1 {
			t.Fatalf("%s:%d: %d lines of main.go begin with %s", b.page, b.line, n, start)
		}
		files["main.go"] = line.ReplaceAllString(files["main.go"], replacement)
	}
	switch {
	case strings.Contains(b.text, "func main()"):
		files["main.go"] = b.text
	case strings.HasPrefix(b.text, "package main"):
		files["tracing.go"] = b.text
	case strings.Contains(b.text, "core.New("):
		replaceLine("locks, err := core.New(", b.text)
	default:
		replaceLine("r.POST(", b.text+"$0")
	}
}

// tutorialPrelude is added to each step, for the test's addresses.
const tutorialPrelude = `package main

import "os"

var docRedis, docListen = os.Getenv("DOC_REDIS"), os.Getenv("DOC_LISTEN")
`

var tutorialRewrites = strings.NewReplacer(`"`+docRedis+`"`, "docRedis", `"`+docListen+`"`, "docListen")

// startTutorial runs the service of a step, counted from 0, and returns it and its address. server is
// the address of a Redis or the URL of a database.
func startTutorial(t *testing.T, step int, backend, server string) (process, string) {
	t.Helper()
	variants := map[string]map[string]string{}
	for name := range tutorialBackends {
		for i, s := range readTutorial(t, name) {
			files := map[string]string{"prelude.go": tutorialPrelude}
			for file, text := range s.files {
				files[file] = tutorialRewrites.Replace(text)
			}
			variants[fmt.Sprint(name, i)] = files
		}
	}

	listen := "127.0.0.1" + freePort(t)
	cmd := exec.Command(buildVariants(t, "tutorial", variants), fmt.Sprint(backend, step))
	return startService(t, listen, cmd, "DOC_REDIS="+server, "DATABASE_URL="+server, "DOC_LISTEN="+listen), listen
}

var (
	omittedHeaders = regexp.MustCompile(`(?m)^(Date:|Content-Length:|Content-Type: text/plain|X-Content-Type-Options:|Cache-Control:).*\n`)
	spanLines      = regexp.MustCompile(`(?m)^lock\..*\S`)
)

// Each step's commands print what the tutorial shows, on either backend.
func TestTutorial_PrintsItsOutput(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Fatal("the tutorial needs curl, which make test-repo installs")
	}
	for backend, startServer := range map[string]func(*testing.T) string{
		"redis":    func(t *testing.T) string { return redistest.Start(t).Addr() },
		"postgres": startPostgres,
	} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			server := startServer(t)
			for i, step := range readTutorial(t, backend) {
				t.Run(fmt.Sprintf("%s:%d", tutorialPage, step.requests.line), func(t *testing.T) {
					t.Parallel()
					service, listen := startTutorial(t, i, backend, server)
					checkTutorialStep(t, step, service, listen)
				})
			}
		})
	}
}

func checkTutorialStep(t *testing.T, step tutorialStep, service process, listen string) {
	shell := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(step.requests.text, "localhost"+docListen, listen))
	shell.Env = append(os.Environ(), "no_proxy=127.0.0.1")
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("the step's commands failed: %v\n%s", err, out)
	}

	got, want := omittedHeaders.ReplaceAllString(strings.ReplaceAll(string(out), "\r", ""), ""), step.output.text
	if step.output.lang == "text" {
		testwait.Until(t, "the service to print its spans", func() bool {
			return len(spanLines.FindAllString(service.out.String(), -1)) >= strings.Count(want, "\n")
		})
		got, want = sortedSpans(service.out.String()), sortedSpans(want)
	}
	if strings.TrimSpace(got) != strings.TrimSpace(want) || want == "" {
		t.Errorf("%s:%d shows\n%s\nbut the output is\n%s", tutorialPage, step.output.line, want, got)
	}
}

// sortedSpans ignores the order, because the span of a release may end after the next request has begun.
func sortedSpans(output string) string {
	return strings.Join(slices.Sorted(slices.Values(spanLines.FindAllString(output, -1))), "\n")
}
