package docs

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The lines that the job logs when its work begins, and when Once has returned.
const (
	workBegan    = "making the report"
	onceReturned = "Once has returned"
)

// cronJobKey is the job's key. It has no date, because the test may run at midnight.
const cronJobKey = "report:today"

// cronSecond stands for a second in the job's TTL, in the deadline of Close, and in an outage.
const cronSecond = 200 * time.Millisecond

// cronWork is the job's work, which ends when it has read its result from the input.
const cronWork = `package main

import (
	"context"
	"fmt"
)

func readResult(ctx context.Context) (int, error) {
	var orders int
	read := make(chan error, 1)
	go func() {
		_, err := fmt.Scan(&orders)
		read <- err
	}()

	select {
	case err := <-read:
		return orders, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
`

// buildCronJob builds the first program of docs/jobs.md with the page's block for cron in place of the
// call of reportNightly, and with shorter times. The variant "documented" has no other change,
// "impatient" has a second instead of the hour, and "unclosed" does not call Close.
func buildCronJob(t *testing.T) string {
	t.Helper()
	nightly, err := findBlock("docs/jobs.md", "func makeReport(")
	must(t, err)
	ending, err := findBlock("docs/jobs.md", "locks.Close(ctx)")
	must(t, err)

	replace := func(text, old, replacement string) string { return replaceOnce(t, text, old, replacement) }
	job := replace(programRewrites.Replace(nightly.text), "reportNightly(context.Background(), locks)\n", ending.text)
	job = replace(job, "time.Now().UTC().Format(time.DateOnly)", `"today"`)
	job = replace(job, "return 42, nil", "return readResult(ctx)")
	job = replace(job, "ctx, cancel :=", fmt.Sprintf("log.Print(%q)\nctx, cancel :=", onceReturned))
	job = replace(job, "time.Second", fmt.Sprintf("%d", cronSecond))
	job = replace(job, "core.Redis(rdb),", fmt.Sprintf("core.Redis(rdb), core.WithTTL(%d),", core.DefaultTTL/time.Second*cronSecond))

	variant := func(text, hour string) map[string]string {
		text = strings.Replace(text, ", time.Hour)", ", "+hour+")", 1)
		return map[string]string{"main.go": text, "work.go": cronWork, "prelude.go": programPrelude}
	}
	return buildVariants(t, "doc-cron", map[string]map[string]string{
		"documented": variant(job, "25*time.Second"),
		"impatient":  variant(job, "time.Second"),
		"unclosed":   variant(replace(job, "locks.Close(ctx)", "ctx.Err()"), "25*time.Second"),
	})
}

// cronJob starts one variant of the job, on a Redis that it reaches through link.
type cronJob struct {
	t                testing.TB
	program, variant string
	link             *redistest.Proxy
	observer         *core.Locks // the test's own engine, which bypasses link
}

func newCronJob(t testing.TB, program string) cronJob {
	t.Helper()
	server := redistest.Start(t)
	observer, err := core.New(core.Redis(server.Client()), core.WithPrefix("shop:lock:"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = observer.Close(context.Background()) }) // it holds no locks
	return cronJob{t, program, "documented", server.Proxy(t), observer}
}

// as returns another variant of the job, on the same Redis.
func (j cronJob) as(variant string) cronJob {
	j.variant = variant
	return j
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
	ctx, cancel := context.WithTimeout(j.t.Context(), time.Minute) // kills a job that has lost its deadline
	j.t.Cleanup(cancel)

	cmd, out := exec.CommandContext(ctx, j.program, j.variant), new(output)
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

// startWorking starts the job, and returns when its work has begun.
func (j cronJob) startWorking() cronRun {
	j.t.Helper()
	run := j.start()
	run.awaitLine(workBegan)
	return run
}

// startWaiting starts the job beside a holder, and returns when it is in the key's wait queue.
func (j cronJob) startWaiting() cronRun {
	j.t.Helper()
	run := j.startAndFinish("42")
	testwait.Until(j.t, "the start to wait", func() bool { return j.inspect().Waiters > 0 || run.hasLogged(onceReturned) })
	if run.hasLogged(onceReturned) {
		j.t.Fatalf("the start did not wait for the holder; it logged:\n%s", run.out)
	}
	return run
}

// finishInAnOutage starts the job, makes Redis unreachable during its work, and lets Once return.
func (j cronJob) finishInAnOutage(result string) cronRun {
	j.t.Helper()
	run := j.startWorking()
	j.link.Refuse()
	run.finishWork(result)
	run.awaitLine(onceReturned)
	return run
}

// wantRetryToWork starts the job while the lock of an attempt that has ended is still held.
func (j cronJob) wantRetryToWork() {
	j.t.Helper()
	if !j.inspect().Held {
		j.t.Fatal("the key is free before the retry, want the lock of the first attempt")
	}
	j.startAndFinish("42").want("the retry", cronRan)
	j.startAndFinish("42").want("the start after the retry", cronSkipped)
}

// inspect returns the state of the job's key.
func (j cronJob) inspect() driver.Info {
	j.t.Helper()
	info, err := j.observer.Inspect(j.t.Context(), cronJobKey)
	if err != nil {
		j.t.Fatal(err)
	}
	return info
}

func (r cronRun) hasLogged(text string) bool { return strings.Contains(r.out.String(), text) }

func (r cronRun) awaitLine(text string) {
	r.t.Helper()
	testwait.Until(r.t, "the job to log "+text, func() bool { return r.hasLogged(text) })
}

// finishWork ends the work, with an error unless result is a number.
func (r cronRun) finishWork(result string) {
	_, _ = fmt.Fprintln(r.input, result) // a job that does not run its work may have exited
}

// cronOutcome is how a start ends.
type cronOutcome struct {
	ranWork bool
	status  int // -1 after a signal
}

var (
	cronRan     = cronOutcome{ranWork: true}
	cronFailed  = cronOutcome{ranWork: true, status: 1}
	cronSkipped = cronOutcome{}
)

func (r cronRun) want(what string, want cronOutcome) {
	r.t.Helper()
	err := r.cmd.Wait()
	if got := (cronOutcome{r.hasLogged(workBegan), r.cmd.ProcessState.ExitCode()}); got != want {
		r.t.Errorf("%s ended with %+v (%v), want %+v; it logged:\n%s", what, got, err, want, r.out)
	}
}

// stop ends the process with a signal.
func (r cronRun) stop(signal os.Signal) {
	r.t.Helper()
	if err := r.cmd.Process.Signal(signal); err != nil {
		r.t.Fatal(err)
	}
	r.want("the stopped start", cronOutcome{ranWork: true, status: -1})
}

func TestNightlyJob_UnderCron(t *testing.T) {
	t.Parallel()
	program := buildCronJob(t)

	for name, test := range map[string]func(job cronJob){
		"the next start makes up for a failure": func(job cronJob) {
			job.startAndFinish("an error").want("the first start", cronFailed)
			job.startAndFinish("42").want("the second start", cronRan)
			job.startAndFinish("42").want("the third start", cronSkipped)
		},
		"a retry after a kill": func(job cronJob) {
			job.startWorking().stop(os.Kill)
			job.wantRetryToWork()
		},
		"a retry after SIGTERM": func(job cronJob) {
			job.startWorking().stop(syscall.SIGTERM)
			job.wantRetryToWork()
		},
		"a retry after a failure in an outage": func(job cronJob) {
			job.finishInAnOutage("an error").want("the first start", cronFailed)
			job.link.Restore()
			job.wantRetryToWork()
		},
		"a failure beside another start": func(job cronJob) {
			first := job.startWorking()
			second := job.startWaiting()
			first.finishWork("an error")
			first.want("the first start", cronFailed)
			second.want("the start beside it", cronRan)
		},
		"a success beside another start": func(job cronJob) {
			first := job.startWorking()
			second := job.startWaiting()
			first.finishWork("42")
			first.want("the first start", cronRan)
			second.want("the start beside it", cronSkipped)
		},
		"a run outlasts the deadline of another start": func(job cronJob) {
			first := job.startWorking()
			second := job.as("impatient").startAndFinish("42")
			second.want("the start beside it", cronOutcome{status: 1})
			second.awaitLine(context.DeadlineExceeded.Error())
			first.finishWork("42")
			first.want("the first start", cronRan)
		},
		"the deadline ends work that hangs": func(job cronJob) {
			job.as("impatient").start().want("the first start", cronFailed)
			job.startAndFinish("42").want("the next start", cronRan)
		},
		"an outage of 12 s": func(job cronJob) {
			first := job.finishInAnOutage("42")
			time.Sleep(12 * cronSecond) // the length of the outage
			job.link.Restore()
			first.want("the first start", cronRan)
			job.startAndFinish("42").want("the next start", cronSkipped)
		},
		"a brief outage": func(job cronJob) {
			first := job.finishInAnOutage("42")
			job.link.Restore()
			first.want("the first start", cronRan)
			job.startAndFinish("42").want("the next start", cronSkipped)
		},
		"a brief outage without Close": func(job cronJob) {
			job.as("unclosed").finishInAnOutage("42").want("the first start", cronRan)
			job.link.Restore()
			job.startAndFinish("42").want("the next start", cronRan)
		},
		"an outage that outlasts Close": func(job cronJob) {
			job.finishInAnOutage("42").want("the start", cronFailed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redistest.RetryIfStarved(t, func(t testing.TB) { test(newCronJob(t, program)) })
		})
	}
}
