package main

import (
	"context"
	"fmt"
	"sync"

	"go.opentelemetry.io/otel"
)

// customer is the Authorization header of the only user, who owns all orders.
const customer = "Bearer ada"

// orders stands for the shop's database. It notices payments of one order that overlap.
type orders struct {
	mu       sync.Mutex
	paid     map[string]bool
	running  map[string]int            // payments, by order
	overlap  error                     // nil unless two payments have overlapped
	onCharge func(ctx context.Context) // if set, it runs in the middle of the next charge
}

func newOrders() *orders { return &orders{paid: map[string]bool{}, running: map[string]int{}} }

func (o *orders) service() service {
	mayPay := func(_ context.Context, authorization, _ string) bool { return authorization == customer }
	return service{mayPay: mayPay, payIfUnpaid: o.payIfUnpaid}
}

// reset makes all orders unpaid, and has the next charge call onCharge.
func (o *orders) reset(onCharge func(ctx context.Context)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.paid)
	o.onCharge = onCharge
}

// payIfUnpaid does not hold mu between its read and its write, so only the order's lock protects it.
func (o *orders) payIfUnpaid(ctx context.Context, order string) error {
	isPaid := o.begin(order)
	defer o.end(order)
	if isPaid {
		return nil
	}

	if err := o.charge(ctx); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.paid[order] = true
	return nil
}

// begin counts a payment as running, and reports whether its order is paid.
func (o *orders) begin(order string) (isPaid bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.running[order]++; o.running[order] > 1 {
		o.overlap = fmt.Errorf("two payments of order %s overlapped", order)
	}
	return o.paid[order]
}

func (o *orders) end(order string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running[order]--
}

func (o *orders) charge(ctx context.Context) error {
	ctx, span := otel.Tracer("shop").Start(ctx, "charge the card")
	defer span.End()

	o.mu.Lock()
	onCharge := o.onCharge
	o.onCharge = nil
	o.mu.Unlock()

	if onCharge != nil {
		onCharge(ctx)
	}
	return ctx.Err()
}

// checkOverlap returns an error if two payments of an order have ever run at once.
func (o *orders) checkOverlap() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.overlap
}
