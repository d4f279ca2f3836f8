//go:build unix

package sqllock_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/sqllock"
)

// db is the database of payOrder. Tests that set it must not be parallel.
var db *sql.DB

// The rest of this file is a copy from docs/payments.md.

func payOrder(c *gin.Context) {
	switch receipt, err := payOnce(c.Request.Context(), c.Param("order")); {
	case err == nil:
		c.JSON(http.StatusCreated, gin.H{"receipt": receipt})
	case errors.Is(err, sql.ErrNoRows):
		c.Status(http.StatusNotFound)
	case errors.Is(err, errAlreadyPaid):
		c.Status(http.StatusConflict)
	default:
		c.Status(http.StatusInternalServerError)
		_ = c.Error(err) // the middleware responds with 422 for ErrMismatch, and 503 for a lost lease
	}
}

var errAlreadyPaid = errors.New("the order is already paid")

func payOnce(ctx context.Context, order string) (receipt int64, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()

	in := sqllock.Postgres.Tx(tx)
	receipt, err = sqllock.Once(ctx, in, sqllock.SubmissionOf(ctx), func() (receipt int64, err error) {
		orderLease, _ := core.FromContext(ctx)
		if err := sqllock.Fence(ctx, in, orderLease); err != nil {
			return 0, err
		}

		var paid bool
		err = tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM payments WHERE order_id = o.id)
			FROM orders o WHERE id = $1`, order).Scan(&paid)
		if err != nil {
			return 0, err
		}
		if paid {
			return 0, errAlreadyPaid
		}
		err = tx.QueryRowContext(ctx, `INSERT INTO payments (order_id) VALUES ($1) RETURNING id`, order).Scan(&receipt)
		return receipt, err
	})
	if err != nil {
		return 0, err
	}
	return receipt, tx.Commit()
}
