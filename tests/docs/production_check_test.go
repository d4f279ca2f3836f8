package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/pglock"
	"github.com/latchkit/latchkit/sqllock"
)

func TestProduction_StartUpCheck(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "postgres")
	d.exec(sqllock.Postgres.Schema())
	d.exec(pglock.Schema())
	d.exec(`CREATE ROLE shop LOGIN`)

	for _, c := range []struct{ variant, setting, cause string }{
		{"postgres", "DATABASE_URL=" + strings.Replace(d.url, "//postgres@", "//shop@", 1), "permission denied"},
		{"redis", "REDIS_URL=redis://127.0.0.1" + freePort(t), "connection refused"},
		{"redisfallback", "REDIS_URL=redis://127.0.0.1" + freePort(t), "connection refused"},
	} {
		out, err := d.runToEnd(c.variant, c.setting)
		if err == nil || !regexp.MustCompile("check the locks at start-up: .*"+c.cause).MatchString(out) {
			t.Errorf("%s: the service ended with %v and printed %q, want a failed check with %q", c.variant, err, out, c.cause)
		}
	}
}

// The program's client reaches one of three shards. A check of one key would pass a third of the
// starts, and one of 20 keys passes less than one in a billion.
func TestProduction_StartUpCheckRefusesACluster(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "redis")
	failedCheck := regexp.MustCompile("check the locks at start-up: .*MOVED")

	for _, addr := range redistest.StartCluster(t, 3, 0).Addrs() {
		for _, variant := range []string{"redis", "redisfallback"} {
			for range 4 {
				// A start that passes the check then fails to listen, instead of running until the timeout.
				out, err := d.runToEnd(variant, "REDIS_URL=redis://"+addr, "DOC_GRPC=no port")
				if err == nil || !failedCheck.MatchString(out) {
					t.Fatalf("%s: the service ended with %v and printed %q, want a failed check with MOVED", variant, err, out)
				}
			}
		}
	}
}

// Each attempt waits 2 s for a hung Redis, so the check must end at its first error.
func TestProduction_StartUpCheckEndsAtItsFirstError(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "redis")
	d.redis.SetUser("shop", "on", ">secret", "~other:*", "&*", "+@all")

	out, err := d.runToEnd(d.variant, "REDIS_URL=redis://shop:secret@"+d.redis.Addr())
	if err == nil || !regexp.MustCompile("check the locks at start-up: .*NOPERM").MatchString(out) {
		t.Fatalf("the service ended with %v and printed %q, want a failed check with NOPERM", err, out)
	}

	denials, err := d.redis.Client().ACLLog(t.Context(), 100).Result()
	must(t, err)
	keys := map[string]bool{}
	for _, denial := range denials {
		if key := regexp.MustCompile(`start-up:\w+`).FindString(denial.Object); key != "" {
			keys[key] = true
		}
	}
	if len(keys) != 1 {
		t.Errorf("the check has tried %d keys, want 1", len(keys))
	}
}
