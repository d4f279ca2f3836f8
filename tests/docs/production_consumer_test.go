package docs

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

var consumersByEngines = map[string]string{"one engine": "postgresconsumer", "two engines": "redisconsumer"}

// withConsumer returns the program's files with the consumer and the nightly loop of docs/jobs.md, which
// are started by that page's lines.
func withConsumer(t *testing.T, program map[string]string) map[string]string {
	t.Helper()
	consumer, _, err := splice("consumer.go", readText(t, "tests/docs/testdata/production/consumer.go"))
	must(t, err)
	for old, replacement := range map[string]string{
		"key, work)":                "key, chargeOrder)",
		"true, work(ctx)":           "true, chargeOrder(ctx)",
		"work(lease.Context())":     "chargeOrder(lease.Context())",
		"now.Hour() >= 2":           "now.Hour() >= 0",
		"now.Format(time.DateOnly)": `"today"`,
	} {
		consumer = replaceOnce(t, consumer, old, replacement)
	}

	const lastWorker = "workers.Go(func() { sweepRecords(workerCtx, db) })\n"
	main := replaceOnce(t, program["main.go"], "selectRouter(db)", "withJobRoute(selectRouter(db))")
	for _, start := range []string{"{ consume(", "{ reportNightly("} {
		b, err := findBlock("docs/jobs.md", start)
		must(t, err)
		main = replaceOnce(t, main, lastWorker, lastWorker+b.text)
	}

	files := maps.Clone(program)
	files["main.go"], files["consumer.go"] = main, consumer
	return files
}

// The message outlasts the 3 s of step 2, which are a millisecond here.
func TestProduction_DeploymentLetsAMessageFinish(t *testing.T) {
	t.Parallel()
	for _, handler := range []string{"handleMessage", "handleTask", "no lock"} {
		t.Run(handler, func(t *testing.T) {
			withConsumerDeployments(t, func(t *testing.T, d *deployment) {
				d.env = append(d.env, "DOC_HANDLER="+handler, "DOC_WORKER_GRACE=1ms")
				old := d.startCharging(1)
				old.terminate(t)
				d.awaitStoppedLeading()

				d.startAnother("127.0.0.1" + freePort(t))
				close(d.finish)
				old.wait(t)
				d.wantAllHandled(1)
				if redelivered, out := d.count(`messages WHERE deliveries > 1`), old.out.String(); redelivered != 0 || out != "" {
					t.Errorf("%d messages were redelivered, and the service printed %q; want none and nothing", redelivered, out)
				}
			})
		})
	}
}

// A loop that went on during step 1 would begin a message that it cannot finish.
func TestProduction_ConsumerTakesNoMessageAfterTheSignal(t *testing.T) {
	onlyStepOneRanOut := regexp.MustCompile(`^.* stop HTTP: context deadline exceeded\n.* the step begins with no time left\n$`)
	withConsumerDeployments(t, func(t *testing.T, d *deployment) {
		d.endless.Store("message:2", true)
		old := d.startCharging(5, "DOC_GRACE=3s", "DOC_WORKER_GRACE=30s")
		defer d.openStream().Close()
		old.terminate(t)
		d.awaitStoppedListening()
		close(d.finish)
		old.wait(t)

		d.endless.Delete("message:2")
		d.start()
		d.wantAllHandled(5)
		if out := old.out.String(); !onlyStepOneRanOut.MatchString(out) {
			t.Errorf("the service printed %q, want only that the stream has used up step 1", out)
		}
	})
}

func TestProduction_ShutdownWithAHungMessage(t *testing.T) {
	withConsumerDeployments(t, func(t *testing.T, d *deployment) {
		old := d.startCharging(1, "DOC_GRACE=100ms", "DOC_WORKER_GRACE=100ms")
		old.terminate(t)
		testwait.Until(t, "the service to exit", old.hasEnded)
		old.wait(t)
		if out, want := old.out.String(), "stop the workers: context deadline exceeded"; !strings.Contains(out, want) {
			t.Errorf("the service printed %q, want %q", out, want)
		}

		close(d.finish)
		d.start()
		d.wantAllHandled(2) // the page says that it runs again
	})
}

// The goroutine is not among the workers, so only WaitIdle on jobLocks waits for it.
func TestProduction_DeploymentLetsAJobFinish(t *testing.T) {
	withConsumerDeployments(t, func(t *testing.T, d *deployment) {
		submit := func(addr string) {
			if status := post(t.Context(), t, "http://"+addr+"/orders/42/submit", ""); status != http.StatusAccepted {
				t.Fatalf("the submission got %d, want 202", status)
			}
		}
		d.exec(`INSERT INTO orders VALUES ('42', false)`)
		old := d.start()
		submit(d.httpAddr)
		d.awaitWork(httpOrder, jobsKey)
		old.terminate(t)
		d.awaitStoppedLeading()

		nextAddr := "127.0.0.1" + freePort(t)
		d.startAnother(nextAddr)
		close(d.finish)
		old.wait(t)

		submit(nextAddr)
		testwait.Until(t, "the second job to end", func() bool { return d.isFree(httpOrder) })
		if charges, out := d.count("charges"), old.out.String(); charges != 1 || out != "" {
			t.Errorf("there are %d charges, and the service printed %q; want 1 and nothing", charges, out)
		}
	})
}

// The consumer has handled its message, and the nightly loop sleeps. A shutdown that waited for either
// would take an hour here.
func TestProduction_IdleConsumerExitsAtOnce(t *testing.T) {
	withConsumerDeployments(t, func(t *testing.T, d *deployment) {
		close(d.finish)
		service := d.startCharging(1)
		d.wantAllHandled(1)
		d.awaitReport()
		d.wantQuietExit(service)

		// On the engine with the fallback, every instance would do their work during an outage.
		if hasTwoEngines := d.redis != nil; hasTwoEngines {
			want := slices.Repeat([]string{"jobs"}, checkedKeys+3) // the leader, the message and the report
			if got := d.releaseSpans(); !slices.Equal(got, want) {
				t.Errorf("the collector has the releases %q, want %d, all of jobLocks", got, len(want))
			}
		}
	})
}

func TestProduction_NextInstanceMakesUpForTheReport(t *testing.T) {
	withConsumerDeployments(t, func(t *testing.T, d *deployment) {
		old := d.start()
		d.awaitWork(cronJobKey)
		d.wantQuietExit(old)
		if !d.isFree(cronJobKey) {
			t.Fatal("the key of the canceled report is held or completed, want it free")
		}

		close(d.finish)
		d.start()
		d.awaitReport()
	})
}

// withConsumerDeployments runs test on one engine and on two, with no order and an empty queue.
func withConsumerDeployments(t *testing.T, test func(*testing.T, *deployment)) {
	t.Parallel()
	for engines, variant := range consumersByEngines {
		t.Run(engines, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, variant)
			d.env = append(d.env, "DOC_HANDLER=handleMessage", "DOC_GRACE=1h") // a slow machine must not use up a message's time
			d.exec(`CREATE TABLE orders (id text, paid bool);
				CREATE TABLE charges (order_id text);
				CREATE TABLE messages (order_id text, deliveries int DEFAULT 0, due timestamptz DEFAULT now(), acked bool DEFAULT false)`)
			test(t, d)
		})
	}
}

// startCharging queues a message for each of some orders, and runs an instance. It returns when the
// leader is running, and the first order is charged.
func (d *deployment) startCharging(orders int, env ...string) process {
	d.t.Helper()
	d.exec(fmt.Sprintf(`INSERT INTO orders SELECT generate_series(1, %d), false; INSERT INTO messages SELECT id FROM orders`, orders))
	service := d.start(env...)
	d.awaitWork(jobsKey)
	testwait.Until(d.t, "the first charge", func() bool { return d.count("charges") > 0 })
	return service
}

// wantAllHandled waits until every message is acknowledged. It skips the delay of each message that has
// been put back, or whose consumer has exited.
func (d *deployment) wantAllHandled(wantCharges int) {
	d.t.Helper()
	d.exec(`UPDATE messages SET due = now()`)
	testwait.Until(d.t, "every message to be acknowledged", func() bool { return d.count(`messages WHERE NOT acked`) == 0 })
	if charges, unpaid := d.count("charges"), d.count(`orders WHERE NOT paid`); charges != wantCharges || unpaid != 0 {
		d.t.Errorf("there are %d charges and %d unpaid orders, want %d and none", charges, unpaid, wantCharges)
	}
}

func (d *deployment) awaitReport() {
	d.t.Helper()
	testwait.Until(d.t, "the report to be stored", func() bool {
		info, err := d.locks.Inspect(d.t.Context(), cronJobKey)
		return err == nil && info.Completed
	})
}
