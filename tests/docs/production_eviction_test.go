package docs

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// The program warns once if Redis may evict locks, and starts either way.
func TestProduction_WarnsOfEviction(t *testing.T) {
	t.Parallel()
	for _, variant := range []string{"redis", "redisfallback"} {
		for policy, warnings := range map[string]int{"volatile-lru": 1, "noeviction": 0} {
			t.Run(variant+"/"+policy, func(t *testing.T) {
				t.Parallel()
				newDeployment(t, variant).wantEvictionWarnings(policy, warnings)
			})
		}
	}
}

// The user of docs/redis.md gets the warning only with the permission that the page names.
func TestProduction_EvictionWarningNeedsInfo(t *testing.T) {
	t.Parallel()
	_, rules, _ := strings.Cut(readText(t, "docs/redis.md"), "ACL SETUSER locks ")
	rules, _, _ = strings.Cut(rules, "\n")

	for extraRule, warnings := range map[string]int{"+info": 1, "-info": 0} {
		t.Run(extraRule, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, "redisfallback")
			d.redis.SetUser("locks", append(strings.Fields(rules), extraRule)...)
			d.env = append(d.env, "REDIS_URL=redis://locks:secret@"+d.redis.Addr())
			d.wantEvictionWarnings("volatile-lru", warnings)
		})
	}
}

// wantEvictionWarnings runs an instance for one payment, on a Redis with that policy.
func (d *deployment) wantEvictionWarnings(policy string, want int) {
	t, ctx, rdb := d.t, d.t.Context(), d.redis.Client()
	t.Helper()
	must(t, rdb.ConfigSet(ctx, "maxmemory-policy", policy).Err())
	must(t, rdb.ConfigSet(ctx, "slowlog-log-slower-than", "0").Err()) // it then lists every command
	must(t, rdb.ConfigSet(ctx, "slowlog-max-len", "10000").Err())

	close(d.finish)
	service := d.start()
	testwait.Until(t, "the service to request the policy", func() bool {
		isRequest := func(command redis.SlowLog) bool { return slices.Equal(command.Args, []string{"info", "memory"}) }
		isDenial := func(entry *redis.ACLLogEntry) bool { return entry.Object == "info" }
		return slices.ContainsFunc(rdb.SlowLogGet(ctx, 10_000).Val(), isRequest) || slices.ContainsFunc(rdb.ACLLog(ctx, 100).Val(), isDenial)
	})
	if status := postPayment(t, d.httpAddr, "42", "k1"); status != http.StatusCreated {
		t.Errorf("a payment got %d, want 201", status)
	}
	service.terminate(t)
	service.wait(t)

	out := service.out.String()
	if strings.Count(out, "will evict held locks") != want || strings.Count(out, "maxmemory-policy is "+policy) != want {
		t.Errorf("the service printed %q, want %d warnings that name the policy", out, want)
	}
}
