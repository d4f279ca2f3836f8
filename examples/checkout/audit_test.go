//go:build unix

package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/checkout/standin"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// auditSettledOrders keeps a repetition from hiding a wrong charge. Lack of CPU can stop a scenario
// while an order is paying, but it cannot charge that order twice. Every other order must agree with
// the ledger at any time.
func (f *fixture) auditSettledOrders() {
	orders, err := f.shop.listOrders(f.Context())
	f.must(err)

	var settled []standin.Order
	ledger := f.provider.Ledger()
	for _, order := range orders {
		if order.State != "paying" {
			settled = append(settled, order)
			continue
		}

		if charges := countCharges(ledger, order); charges > 1 {
			redistest.Strict(f.TB).Errorf("order %d is paying (charges: %d, tickets: %d)", order.ID, charges, order.Tickets)
		}
		ledger = slices.DeleteFunc(ledger, func(p standin.Payment) bool { return p.Cents == order.Cents })
	}
	if err := standin.Audit(settled, ledger); err != nil {
		redistest.Strict(f.TB).Errorf("the settled orders differ from the provider's ledger: %v", err)
	}
}

func countCharges(ledger []standin.Payment, order standin.Order) (n int) {
	for _, payment := range ledger {
		if payment.Cents == order.Cents && payment.Status == standin.Succeeded {
			n++
		}
	}
	return n
}

// errorRecorder is a test that records what Errorf reports, instead of failing.
type errorRecorder struct {
	testing.TB
	errors []string
}

func (r *errorRecorder) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func TestAuditSettledOrders_PayingOrder(t *testing.T) {
	withFixture(t, "", payHandler, func(f *fixture) {
		audit := func() string {
			recorder, audited := &errorRecorder{TB: f.TB}, *f
			audited.TB = recorder
			audited.auditSettledOrders()
			return strings.Join(recorder.errors, "\n")
		}

		order := f.newOrder()
		f.want("a payment whose reply is lost", payClick(order, standin.CardLostReply), http.StatusInternalServerError)
		f.wantState(order, "paying")
		if got := audit(); got != "" {
			f.Errorf("after one charge the audit reported %q, want nothing", got)
		}

		_, err := f.shop.provider.charge(f.Context(), "another key", standin.CardGood, priceOf(order))
		f.must(err)
		if got, want := audit(), "is paying (charges: 2"; !strings.Contains(got, want) {
			f.Errorf("after two charges the audit reported %q, want %q", got, want)
		}
	})
}
