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

// readTutorial follows the tutorial as a reader would, and returns its steps.
func readTutorial(t *testing.T) (steps []tutorialStep) {
	t.Helper()
	files := map[string]string{}
	var step tutorialStep
	for _, b := range tutorialBlocks(t) {
		switch {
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

// tutorialPrelude is added to each step: the test's addresses and grace period, and orders whose
// payments take a special course.
const tutorialPrelude = `package step

import (
	"cmp"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gin-gonic/gin"
)

var (
	docRedis, docListen = os.Getenv("DOC_REDIS"), os.Getenv("DOC_LISTEN")
	docGrace, _         = time.ParseDuration(os.Getenv("DOC_GRACE"))
	terminated          = make(chan os.Signal, 1) // registered in init, so that no signal is missed
)

func init() { signal.Notify(terminated, syscall.SIGTERM) }

func grace(d time.Duration) time.Duration { return cmp.Or(docGrace, d) }

func charge(c *gin.Context, d time.Duration) {
	switch c.Param("order") {
	case "slow": // ends during Shutdown
		<-terminated
		time.Sleep(200 * time.Millisecond)
	case "late": // ends during Close
		<-c.Request.Context().Done()
		time.Sleep(200 * time.Millisecond)
	case "stream":
		c.Writer.Flush()
		<-c.Request.Context().Done()
	default:
		time.Sleep(d)
	}
}
`

var tutorialRewrites = strings.NewReplacer("package main", "package step", "func main()", "func Main()",
	`"`+docRedis+`"`, "docRedis", `"`+docListen+`"`, "docListen", "time.Sleep(", "charge(c, ", "20*time.Second", "grace(20*time.Second)")

// startTutorial runs the service of a step, counted from 0, and returns it and its address. The steps are
// packages of one executable, because linking takes longer than anything else here.
func startTutorial(t *testing.T, step int, redis string, env ...string) (process, string) {
	t.Helper()
	files := map[string]string{}
	var imports, mains string
	for i, s := range readTutorial(t) {
		name := fmt.Sprint("step", i)
		for file, text := range s.files {
			files[name+"/"+file] = tutorialRewrites.Replace(text)
		}
		files[name+"/prelude.go"] = tutorialPrelude
		imports += fmt.Sprintf("import %s %q\n", name, module+"/tests/docs/tutorial/"+name)
		mains += fmt.Sprintf("%q: %s.Main, ", name, name)
	}
	files["main.go"] = "package main\nimport \"os\"\n" + imports + "func main() { map[string]func(){" + mains + "}[os.Args[1]]() }\n"

	listen := "127.0.0.1" + freePort(t)
	cmd := exec.Command(build(t, "tutorial", files), fmt.Sprint("step", step))
	return startService(t, listen, cmd, append(env, "DOC_REDIS="+redis, "DOC_LISTEN="+listen)...), listen
}

var (
	omittedHeaders = regexp.MustCompile(`(?m)^(Date:|Content-Length:|Content-Type: text/plain|X-Content-Type-Options:|Cache-Control:).*\n`)
	spanLines      = regexp.MustCompile(`(?m)^lock\..*\S`)
)

// Each step's commands print what the tutorial shows.
func TestTutorial_PrintsItsOutput(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t).Addr()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Fatal("the tutorial needs curl, which make test-repo installs")
	}
	for i, step := range readTutorial(t) {
		t.Run(fmt.Sprintf("%s:%d", tutorialPage, step.requests.line), func(t *testing.T) {
			t.Parallel()
			service, listen := startTutorial(t, i, redis)
			shell := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(step.requests.text, "localhost"+docListen, listen))
			shell.Env = append(os.Environ(), "no_proxy=127.0.0.1")
			out, err := shell.CombinedOutput()
			if err != nil {
				t.Fatalf("the step's commands failed: %v\n%s", err, out)
			}
			service.stop(t, os.Interrupt)

			got, want := omittedHeaders.ReplaceAllString(strings.ReplaceAll(string(out), "\r", ""), ""), step.output.text
			if step.output.lang == "text" {
				got, want = sortedSpans(service.out.String()), sortedSpans(want)
			}
			if strings.TrimSpace(got) != strings.TrimSpace(want) || want == "" {
				t.Errorf("%s:%d shows\n%s\nbut the output is\n%s", tutorialPage, step.output.line, want, got)
			}
		})
	}
}

// sortedSpans ignores the order, because the span of a release may end after the next request has begun.
func sortedSpans(output string) string {
	return strings.Join(slices.Sorted(slices.Values(spanLines.FindAllString(output, -1))), "\n")
}
