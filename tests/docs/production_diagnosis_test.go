package docs

import (
	"database/sql"
	"encoding/hex"
	"io"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/tracing/otlptest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// These tests use the tools that the runbooks name on the program of docs/production.md.

func TestProduction_DebugPageListensOnLoopback(t *testing.T) {
	t.Parallel()
	listen := regexp.MustCompile(`ListenAndServe\("(.*)", httplock\.DebugHandler\(`).FindStringSubmatch(productionBlock(t, "func main()").text)
	if listen == nil {
		t.Fatal("the program does not serve the debug page")
	}
	addr, err := netip.ParseAddrPort(listen[1])
	if err != nil || !addr.Addr().IsLoopback() {
		t.Fatalf("the debug page listens on %q, want a loopback address", listen[1])
	}

	d := newDeployment(t, "postgres")
	d.start()
	results := d.beginPayments()
	defer results()
	defer close(d.finish)

	const path = "/debug/locks?q=order"
	if page := get(t, addr.Addr().String()+d.debugPort, path, "application/json"); !strings.Contains(page, httpOrder) {
		t.Errorf("the debug page is %s, want it to show %s", page, httpOrder)
	}
	for _, public := range []string{d.httpAddr, d.metricsAddr} {
		if page := get(t, public, path, "application/json"); strings.Contains(page, httpOrder) {
			t.Errorf("a port that other machines can reach shows the key %s:\n%s", httpOrder, page)
		}
	}
}

func TestProduction_ExemplarLeadsToItsTrace(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "postgres")
	service := d.start()
	close(d.finish)
	if status := postPayment(t, d.httpAddr, "42", "k1"); status != http.StatusCreated {
		t.Fatalf("the payment got %d, want 201", status)
	}

	metrics := d.scrape()
	exemplar := regexp.MustCompile(`latchkit_acquire_duration_seconds_bucket\{.*latchkit_name="order".* # \{.*trace_id="(\w+)"`).FindStringSubmatch(metrics)
	if exemplar == nil {
		t.Fatalf("the time to acquire the order has no exemplar:\n%.2000s", metrics)
	}

	service.terminate(t)
	service.wait(t)
	isInTrace := func(span otlptest.Span) bool { return hex.EncodeToString(span.TraceId) == exemplar[1] }
	if !slices.ContainsFunc(d.collector.Spans("lock.acquire"), isInTrace) {
		t.Errorf("the collector has no lock.acquire in the exemplar's trace %s", exemplar[1])
	}
}

func TestProduction_SlowStatementsAreListed(t *testing.T) {
	t.Parallel()
	var sessions string
	for _, b := range readPage("docs/postgres.md", readText(t, "docs/postgres.md")).blocks {
		if strings.Contains(b.text, "pg_stat_activity") {
			sessions = strings.TrimRight(b.text, ";\n")
		}
	}

	d := newDeployment(t, "postgres")
	d.start()
	results := d.beginPayments()
	console, consolePID := d.openConsole(`SELECT FROM latchkit_locks WHERE key = 'shop:lock:` + httpOrder + `' FOR UPDATE`)
	close(d.finish)
	defer results()
	defer console.Rollback()

	testwait.Until(t, "the query to list the release that waits for the console", func() bool {
		var blocked int
		must(t, d.db.QueryRowContext(t.Context(),
			`SELECT count(*) FROM (`+sessions+`) s WHERE wait_event_type = 'Lock' AND $1 = ANY (blocked_by)`, consolePID).Scan(&blocked))
		return blocked > 0
	})
}

// openConsole runs statement in a transaction that stays open, and returns the pid of its session.
func (d *deployment) openConsole(statement string) (tx *sql.Tx, pid int) {
	d.t.Helper()
	tx, err := d.db.BeginTx(d.t.Context(), nil)
	must(d.t, err)
	must(d.t, tx.QueryRowContext(d.t.Context(), `SELECT pg_backend_pid()`).Scan(&pid))
	_, err = tx.ExecContext(d.t.Context(), statement)
	must(d.t, err)
	return tx, pid
}

// scrape returns the metrics. Like Prometheus, it prefers OpenMetrics and accepts the text format.
func (d *deployment) scrape() string {
	d.t.Helper()
	return get(d.t, d.metricsAddr, "/metrics", "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8,text/plain;version=0.0.4;q=0.5")
}

// get waits until addr listens, and returns the body of its response.
func get(t *testing.T, addr, path, accept string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil)
	must(t, err)
	req.Close = true
	req.Header.Set("Accept", accept)

	var resp *http.Response
	testwait.Until(t, addr+" to respond", func() bool {
		resp, err = http.DefaultClient.Do(req)
		return err == nil
	})
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(body)
}
