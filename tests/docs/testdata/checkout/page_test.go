package main

import (
	"context"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/examples/checkout/standin"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func init() {
	payHandler = func(s *shop) gin.HandlerFunc {
		db = s.db
		// A method value would copy the client, whose address and timeout some scenarios change.
		charge = func(ctx context.Context, key, card string, cents int64) (bool, error) {
			return s.provider.charge(ctx, key, card, cents)
		}
		return payOrder
	}
}

func TestFence_RefusesInOutage(t *testing.T) {
	withFixture(t, sharedPostgresURL(t), payHandler, testFenceRefusesInOutage)
}

func testFenceRefusesInOutage(f *fixture) {
	defer f.auditSettledOrders()
	f.stopRedis()

	order := f.newOrder()
	first := payClick(order, standin.CardGood)
	for i, c := range []click{first, payClick(order, standin.CardGood), cancelClick(order)} {
		if got, err := c.send(f.Context(), f.urls[i%2]); got.status != http.StatusServiceUnavailable {
			f.Errorf("%s got %d %s, %v; want 503", c.path, got.status, got.body, err)
		}
	}
	f.wantState(order, "unpaid")

	f.redis.Restart()
	f.race()
	testwait.Until(f, "both breakers are closed", func() bool { return f.hasBreakers("closed") })
	f.want("a retry after the outage", first, http.StatusCreated)
	f.must(audit(f.Context(), f.shop, f.provider))
}
