package docs

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The lines that the job logs when its work begins, and when Once has returned.
const (
	workBegan    = "making the report"
	onceReturned = "Once has returned"
)

// cronJobKey is the job's key in Redis. It has no date, because the test may run at midnight.
const cronJobKey = "shop:lock:report:today"

// nightlyLoop matches the loop in the first program of docs/jobs.md.
var nightlyLoop = regexp.MustCompile(`(?s)\tfor ; ; .*?\n\t}\n`)

// buildCronJob builds that program with the page's block for cron in place of the loop, in the
// variants "documented" and "unclosed". The work ends when it has read its result from the input.
func buildCronJob(t *testing.T) string {
	t.Helper()
	nightly, err := findBlock("docs/jobs.md", "func makeReport(")
	must(t, err)
	ending, err := findBlock("docs/jobs.md", "locks.Close(ctx)")
	must(t, err)

	replace := func(text, old, replacement string) string {
		if old == "" || strings.Count(text, old) != 1 {
			t.Fatalf("the job does not contain %q exactly once:\n%s", old, text)
		}
		return strings.Replace(text, old, replacement, 1)
	}
	job := replace(programRewrites.Replace(nightly.text), nightlyLoop.FindString(nightly.text), ending.text)
	job = replace(job, "time.Now().UTC().Format(time.DateOnly)", `"today"`)
	job = replace(job, "var busy", fmt.Sprintf("log.Print(%q)\nvar busy", onceReturned))
	job = replace(job, "return 42, nil", "_, err = fmt.Scan(&orders)\nreturn orders, err")
	job = replace(job, `"log"`, `"log"; "fmt"`)

	return buildVariants(t, "doc-cron", map[string]map[string]string{
		"documented": {"main.go": job, "prelude.go": programPrelude},
		"unclosed":   {"main.go": replace(job, "locks.Close(ctx)", "ctx.Err()"), "prelude.go": programPrelude},
	})
}

// cronJob starts one variant of the job, on a Redis that it reaches through link.
type cronJob struct {
	t                testing.TB
	program, variant string
	redis            *redistest.Server
	link             *redistest.Proxy
}

func newCronJob(t testing.TB, program, variant string) cronJob {
	t.Helper()
	server := redistest.Start(t)
	return cronJob{t, program, variant, server, server.Proxy(t)}
}

// cronRun is one start of a cronJob.
type cronRun struct {
	t     testing.TB
	cmd   *exec.Cmd
	input io.Writer
	out   *output
}

func (j cronJob) start() cronRun {
	j.t.Helper()
	cmd, out := exec.CommandContext(j.t.Context(), j.program, j.variant), new(output)
	cmd.Env = append(os.Environ(), "DOC_REDIS="+j.link.Addr())
	cmd.Stdout, cmd.Stderr = out, out
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		j.t.Fatal(err)
	}
	return cronRun{j.t, cmd, input, out}
}

// startAndFinish starts the job with work that does not wait.
func (j cronJob) startAndFinish(result string) cronRun {
	j.t.Helper()
	run := j.start()
	run.finishWork(result)
	return run
}

// finishInAnOutage starts the job, makes Redis unreachable during its work, and lets Once return.
func (j cronJob) finishInAnOutage() cronRun {
	j.t.Helper()
	run := j.start()
	run.awaitLine(workBegan)
	j.link.Refuse()
	run.finishWork("42")
	run.awaitLine(onceReturned)
	return run
}

// skipTTL expires a lock that was left behind, as the time until the next start does. A stored
// result is kept for a day, and stays.
func (j cronJob) skipTTL() {
	j.t.Helper()
	rdb := j.redis.Client()
	left, err := rdb.TTL(j.t.Context(), cronJobKey).Result()
	if err == nil && left < time.Minute {
		err = rdb.Del(j.t.Context(), cronJobKey).Err()
	}
	if err != nil {
		j.t.Fatal(err)
	}
}

func (r cronRun) awaitLine(text string) {
	r.t.Helper()
	testwait.Until(r.t, "the job to log "+text, func() bool { return strings.Contains(r.out.String(), text) })
}

// finishWork ends the work, with an error unless result is a number.
func (r cronRun) finishWork(result string) {
	_, _ = fmt.Fprintln(r.input, result) // a job that does not run its work may have exited
}

// cronOutcome is how a start ends.
type cronOutcome struct {
	ranWork bool
	status  int
}

func (r cronRun) want(what string, want cronOutcome) {
	r.t.Helper()
	err := r.cmd.Wait()
	if got := (cronOutcome{strings.Contains(r.out.String(), workBegan), r.cmd.ProcessState.ExitCode()}); got != want {
		r.t.Errorf("%s ended with %+v (%v), want %+v; it logged:\n%s", what, got, err, want, r.out)
	}
}

func TestNightlyJob_UnderCron(t *testing.T) {
	t.Parallel()
	program := buildCronJob(t)
	ran, failed, skipped := cronOutcome{ranWork: true}, cronOutcome{ranWork: true, status: 1}, cronOutcome{}

	for name, test := range map[string]func(t testing.TB){
		"the next start makes up for a failure": func(t testing.TB) {
			job := newCronJob(t, program, "documented")
			job.startAndFinish("an error").want("the first start", failed)
			job.startAndFinish("42").want("the second start", ran)
			job.startAndFinish("42").want("the third start", skipped)
		},
		"the job runs elsewhere": func(t testing.TB) {
			job := newCronJob(t, program, "documented")
			first := job.start()
			first.awaitLine(workBegan)
			job.startAndFinish("42").want("the start beside it", skipped)
			first.finishWork("42")
			first.want("the first start", ran)
		},
		"a brief outage": func(t testing.TB) {
			job := newCronJob(t, program, "documented")
			first := job.finishInAnOutage()
			job.link.Restore()
			first.want("the first start", ran)

			job.skipTTL()
			job.startAndFinish("42").want("the next start", skipped)
		},
		"a brief outage without Close": func(t testing.TB) {
			job := newCronJob(t, program, "unclosed")
			job.finishInAnOutage().want("the first start", ran)
			job.link.Restore()

			job.skipTTL()
			job.startAndFinish("42").want("the next start", ran)
		},
		"an outage that outlasts Close": func(t testing.TB) {
			newCronJob(t, program, "documented").finishInAnOutage().want("the start", failed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redistest.RetryIfStarved(t, test)
		})
	}
}
