package docs

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// scrapeInterval is the time that Prometheus is told has passed between two scrapes, so that the test
// need not wait for the minutes that a rule looks at.
const scrapeInterval = 30 * time.Second

// The backend hangs, and clients leave before any call to it has timed out.
func TestProduction_AlertFiresWhileTheBackendHangs(t *testing.T) {
	t.Parallel()
	for _, variant := range []string{"postgres", "redis"} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			const healthyRounds, hangingRounds = 4, 4
			d := newDeployment(t, variant)
			d.start()
			close(d.finish)

			var scrapes []samples
			for round := range healthyRounds {
				scrapes = append(scrapes, d.payAndScrape(round, testTimeout, http.StatusCreated))
			}
			defer d.hangBackend()()
			for round := range hangingRounds {
				const noResponse = 0
				scrapes = append(scrapes, d.payAndScrape(healthyRounds+round, time.Second, noResponse, http.StatusServiceUnavailable))
			}

			failed := scrapes[len(scrapes)-1].acquires(`latchkit_outcome="error"`, `error_type="unavailable"`)
			if sent := hangingRounds * clientsInRound; failed <= sent/2 { // on a busy machine, some clients leave before their call has begun
				t.Errorf("the metrics count %d of %d acquires as unavailable, want most", failed, sent)
			}
			t.Run("promtool", func(t *testing.T) { wantAlertAtEnd(t, "LatchkitAcquiresFail", scrapes, healthyRounds-1) })
		})
	}
}

// hangBackend makes the backend accept calls without replying.
func (d *deployment) hangBackend() (resume func()) {
	if d.redis != nil {
		d.redis.Pause()
		return d.redis.Resume
	}
	console, _ := d.openConsole(`LOCK TABLE latchkit_locks`)
	return func() { _ = console.Rollback() }
}

const clientsInRound = 5

// payAndScrape sends payments whose clients leave after timeout, and returns metrics that count them.
func (d *deployment) payAndScrape(round int, timeout time.Duration, wantStatuses ...int) (scraped samples) {
	d.t.Helper()
	const outermostLock = `latchkit_name="idempotency"`
	before := parseSamples(d.t, d.scrape()).acquires(outermostLock)

	var clients sync.WaitGroup
	for i := range clientsInRound {
		clients.Go(func() {
			ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
			defer cancel()
			order := strconv.Itoa(round*clientsInRound + i)
			if status := post(ctx, d.t, "http://"+d.httpAddr+"/orders/"+order+"/pay", "key-"+order); !slices.Contains(wantStatuses, status) {
				d.t.Errorf("a payment of round %d got %d, want one of %v", round, status, wantStatuses)
			}
		})
	}
	clients.Wait()

	testwait.Until(d.t, "the metrics to count the payments", func() bool {
		scraped = parseSamples(d.t, d.scrape())
		return scraped.acquires(outermostLock) >= before+clientsInRound
	})
	return scraped
}

// samples are the values of latchkit's series in one scrape.
type samples map[string]float64

func parseSamples(t *testing.T, metrics string) samples {
	t.Helper()
	parsed := samples{}
	for _, line := range strings.Split(metrics, "\n") {
		if !strings.HasPrefix(line, "latchkit_") {
			continue
		}
		sample, _, _ := strings.Cut(line, " # ") // the rest is an exemplar
		space := strings.LastIndex(sample, " ")
		value, err := strconv.ParseFloat(sample[space+1:], 64)
		must(t, err)
		parsed[sample[:space]] = value
	}
	return parsed
}

// acquires returns the number of acquires that have all labels.
func (s samples) acquires(labels ...string) (n int) {
	for series, value := range s {
		lacksLabel := slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(series, label) })
		if strings.HasPrefix(series, "latchkit_acquire_duration_seconds_count{") && !lacksLabel {
			n += int(value)
		}
	}
	return n
}

// wantAlertAtEnd has promtool evaluate the shipped rules on scrapes. The alert must not even be pending
// at the scrape lastHealthy, and must fire at the last one.
func wantAlertAtEnd(t *testing.T, alert string, scrapes []samples, lastHealthy int) {
	if os.Getenv("LATCHKIT_REQUIRE_PROMTOOL") == "" {
		t.Skip("needs promtool, and LATCHKIT_REQUIRE_PROMTOOL=1 is not set; `make test-extras` sets it")
	}
	rules, err := filepath.Abs(filepath.Join(root, "docs", "observability", "rules.yml"))
	must(t, err)

	last := len(scrapes) - 1
	var input strings.Builder
	for _, series := range slices.Sorted(maps.Keys(scrapes[last])) {
		var values []string
		for _, scraped := range scrapes {
			text := "_" // the series did not exist yet
			if value, ok := scraped[series]; ok {
				text = strconv.FormatFloat(value, 'f', -1, 64)
			}
			values = append(values, text)
		}
		fmt.Fprintf(&input, "      - {series: %q, values: %q}\n", series, strings.Join(values, " "))
	}

	test := fmt.Sprintf(`rule_files: [%[1]q]
evaluation_interval: %[2]v
tests:
  - interval: %[2]v
    input_series:
%[3]s
    promql_expr_test:
      - expr: count(ALERTS{alertname=%[4]q})
        eval_time: %[5]v
        exp_samples: []
      - expr: count(ALERTS{alertname=%[4]q, alertstate="firing"})
        eval_time: %[6]v
        exp_samples: [{labels: "{}", value: 1}]
`, rules, scrapeInterval, &input, alert, time.Duration(lastHealthy)*scrapeInterval, time.Duration(last)*scrapeInterval)

	file := filepath.Join(t.TempDir(), "rules_test.yml")
	must(t, os.WriteFile(file, []byte(test), 0o600))
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
