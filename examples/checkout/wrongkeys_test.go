//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/sqllock"
)

// A shop that has all locks, Once and the fence, but no attempts, fails the demonstration's audit.
func TestAudit_FailsWithOtherKeys(t *testing.T) {
	for name, tt := range map[string]struct {
		keyOf func(*gin.Context) string
		want  string
	}{
		"KeyForEachOrder": {func(c *gin.Context) string { return c.Param("order") }, "order 2 is canceled (charges: 1, tickets: 0)"},
		"KeyForEachClick": {func(c *gin.Context) string { return c.GetHeader("Idempotency-Key") }, "order 2 is paid (charges: 2, tickets: 1)"},
	} {
		t.Run(name, func(t *testing.T) {
			newHandler := func(s *shop) gin.HandlerFunc {
				return func(c *gin.Context) { s.payWithoutAttempt(c, tt.keyOf(c)) }
			}

			withFixture(t, sharedPostgresURL(t), newHandler, func(f *fixture) {
				d := demonstration{out: io.Discard, shop: f.shop, provider: f.provider, url: f.urls[0]}
				if err := d.run(f.Context()); err == nil || !strings.Contains(err.Error(), tt.want) {
					f.Errorf("the demonstration returned %v, want an error with %q", err, tt.want)
				}
			})
		})
	}
}

var errDeclined = errors.New("the card is declined")

func (s *shop) payWithoutAttempt(c *gin.Context, key string) {
	var body struct{ Card string }
	order, ok := parseOrder(c)
	if !ok || c.BindJSON(&body) != nil {
		return
	}

	var pending pendingError
	switch err := s.chargeInTransaction(c.Request.Context(), order, key, body.Card); {
	case err == nil:
		c.Status(http.StatusCreated)
	case errors.Is(err, errDeclined) || errors.As(err, &pending):
		c.JSON(http.StatusPaymentRequired, gin.H{"next_step": pending.nextStep})
	default:
		respondWithError(c, err)
	}
}

func (s *shop) chargeInTransaction(ctx context.Context, order int64, key, card string) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	_, err = sqllock.Once(ctx, s.dialect.Tx(tx), sqllock.SubmissionOf(ctx), func() (bool, error) {
		if err := s.leaveUnpaid(ctx, tx, order, "paid"); err != nil {
			return false, err
		}
		if paid, err := s.provider.charge(ctx, key, card, priceOf(order)); !paid {
			return false, cmp.Or(err, errDeclined)
		}
		return true, deliver(ctx, tx, order)
	})
	if err != nil {
		return err
	}
	return tx.Commit()
}
