package sqltest_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

func TestRequire_SkipsUnlessNamed(t *testing.T) {
	for named, wantRun := range map[string]bool{"": false, "postgres": false, "mariadb": true, "postgres,mariadb": true} {
		t.Setenv("LATCHKIT_DATABASES", named)

		ran := false
		t.Run(named, func(t *testing.T) {
			sqltest.Require(t, "mariadb")
			ran = true
		})
		if ran != wantRun {
			t.Errorf("LATCHKIT_DATABASES=%s: the test ran: %t, want %t", named, ran, wantRun)
		}
	}
}
