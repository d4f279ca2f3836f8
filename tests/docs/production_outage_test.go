package docs

import (
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// onceInPayOnce matches the call of Once in the handler of docs/payments.md. Its group is the work
// that follows Fence.
var onceInPayOnce = regexp.MustCompile(`(?s)\tin := sqllock\.Postgres\.Tx\(tx\)\n.*?(\t\tvar paid bool\n.*?\n)\t}\)\n`)

// sellThroughOutages puts the block of docs/fallback.md into the payment of docs/payments.md.
func sellThroughOutages(t *testing.T, service string) string {
	t.Helper()
	advice, err := findBlock("docs/fallback.md", "FenceAllowDegraded")
	must(t, err)
	if !onceInPayOnce.MatchString(service) {
		t.Fatalf("nothing in the payment matches %s", onceInPayOnce)
	}
	return onceInPayOnce.ReplaceAllString(service,
		"payIfUnpaid := func(ctx context.Context, tx *sql.Tx, order string) (receipt int64, err error) {\n$1}\n"+advice.text)
}

// Two processes lose their Redis, and each gets one click for an order.
func TestProduction_PaymentInAnOutage(t *testing.T) {
	t.Parallel()
	for variant, want := range map[string]struct {
		statuses []int
		payments int
	}{
		"redisfallback": {[]int{http.StatusServiceUnavailable, http.StatusServiceUnavailable}, 0},
		"redisselling":  {[]int{http.StatusCreated, http.StatusConflict}, 1},
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, variant)
			d.exec(`CREATE TABLE orders AS SELECT 42::bigint AS id;
				CREATE TABLE payments (id bigserial PRIMARY KEY, order_id bigint NOT NULL)`)
			otherAddr := "127.0.0.1" + freePort(t)
			instances := map[string]process{d.httpAddr: d.start(), otherAddr: d.startAnother(otherAddr)}

			d.redis.Kill()
			var urls []string
			for addr, instance := range instances {
				urls = append(urls, "http://"+addr+"/orders/42/charge")
				testwait.Until(t, "the breaker to open", func() bool {
					post(t.Context(), t, "http://"+addr+"/orders/7/charge", "") // there is no such order
					return strings.Contains(instance.out.String(), "the lock backend is unavailable")
				})
			}

			statuses, payments := d.clickTogether(urls), d.count(`payments`)
			if !slices.Equal(statuses, want.statuses) || payments != want.payments {
				t.Errorf("the clicks got %v and committed %d payments, want %v and %d", statuses, payments, want.statuses, want.payments)
			}
		})
	}
}

// startAnother runs an instance that can listen beside that of start.
func (d *deployment) startAnother(httpAddr string) process {
	t := d.t
	t.Helper()
	ports := []string{
		"DOC_LISTEN=" + httpAddr, "DOC_GRPC=127.0.0.1" + freePort(t),
		"DOC_METRICS=127.0.0.1" + freePort(t), "DOC_DEBUG_PORT=" + freePort(t),
	}
	return startService(t, httpAddr, exec.Command(buildProduction(t), d.variant), slices.Concat(d.env, ports)...)
}

// clickTogether sends a payment with its own key to each URL, and returns the sorted statuses. No payment
// is inserted before all clicks wait in the database, so each that nothing excludes finds the order unpaid.
func (d *deployment) clickTogether(urls []string) (sorted []int) {
	t := d.t
	blocker, err := d.db.BeginTx(t.Context(), nil)
	must(t, err)
	_, err = blocker.ExecContext(t.Context(), `LOCK TABLE payments IN SHARE MODE`)
	must(t, err)

	statuses := make(chan int, len(urls))
	var clicks sync.WaitGroup
	for i, url := range urls {
		clicks.Go(func() { statuses <- post(t.Context(), t, url, fmt.Sprint("click-", i)) })
	}
	testwait.Until(t, "every click to wait or end", func() bool {
		return d.count(`pg_stat_activity WHERE wait_event_type = 'Lock'`)+len(statuses) == len(urls)
	})
	must(t, blocker.Rollback())
	clicks.Wait()

	for range urls {
		sorted = append(sorted, <-statuses)
	}
	slices.Sort(sorted)
	return sorted
}

func (d *deployment) count(rows string) (n int) {
	d.t.Helper()
	must(d.t, d.db.QueryRowContext(d.t.Context(), `SELECT count(*) FROM `+rows).Scan(&n))
	return n
}
