package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/latchkit/latchkit/examples/checkout/standin"
)

// demonstration plays the customers of a running shop.
type demonstration struct {
	out      io.Writer
	shop     *shop
	provider *standin.Provider
	url      string

	mu  sync.Mutex // also guards out, because one request is sent from the provider's goroutine
	err error      // of the requests that got no response
}

// priceOf gives each order a price of its own, which the audit needs.
func priceOf(order int64) int64 { return 25_00 + order }

func (d *demonstration) run(ctx context.Context) error {
	for i, scene := range []struct {
		title string
		play  func(ctx context.Context, order int64)
	}{
		{"A card is declined", d.showDecline},
		{"The provider charges, and its reply is lost", d.showLostReply},
		{"A payment waits for its customer", d.showPending},
		{"A cancellation arrives during the charge", d.showCancellation},
	} {
		order := int64(i + 1)
		if err := d.shop.createOrder(ctx, order, priceOf(order)); err != nil {
			return err
		}
		fmt.Fprintln(d.out, scene.title)
		scene.play(ctx, order)
		if d.err != nil {
			return d.err
		}
		fmt.Fprintln(d.out)
	}

	d.provider.DeliverEvents(ctx, d.url+"/webhook")
	if err := audit(ctx, d.shop, d.provider); err != nil {
		return err
	}
	fmt.Fprintln(d.out, "The orders agree with the provider's ledger: each paid order has one charge and one ticket.")
	return nil
}

func (d *demonstration) showDecline(ctx context.Context, order int64) {
	first := payClick(order, standin.CardDeclined)
	d.show(ctx, "pay", d.url, first)
	d.show(ctx, "pay with another card", d.url, payClick(order, standin.CardGood))
	d.show(ctx, "retry the first click", d.url, first)
}

func (d *demonstration) showLostReply(ctx context.Context, order int64) {
	first := payClick(order, standin.CardLostReply)
	d.show(ctx, "pay", d.url, first)
	d.show(ctx, "pay with another card", d.url, payClick(order, standin.CardGood))
	d.show(ctx, "cancel", d.url, cancelClick(order))
	d.show(ctx, "retry the first click", d.url, first)
}

func (d *demonstration) showPending(ctx context.Context, order int64) {
	first := payClick(order, standin.CardPending)
	pending := d.show(ctx, "pay", d.url, first)
	d.show(ctx, "retry", d.url, first)
	d.show(ctx, "confirm at the provider", pending.nextStep(), click{})
	d.show(ctx, "retry", d.url, first)
}

func (d *demonstration) showCancellation(ctx context.Context, order int64) {
	d.provider.SetHooks(standin.Hooks{BeforeReply: func() { d.show(ctx, "cancel", d.url, cancelClick(order)) }})
	defer d.provider.SetHooks(standin.Hooks{})
	d.show(ctx, "the payment ends", d.url, payClick(order, standin.CardGood))
}

// show sends a request and prints its status.
func (d *demonstration) show(ctx context.Context, action, url string, c click) reply {
	got, err := c.send(ctx, url)

	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.err = errors.Join(d.err, fmt.Errorf("%s: %w", action, err))
		return got
	}
	fmt.Fprintf(d.out, "  %-25s %d %s\n", action, got.status, http.StatusText(got.status))
	return got
}

// stayUp creates orders for curl, and has the provider send its webhooks until ctx ends.
func (d *demonstration) stayUp(ctx context.Context) error {
	for order := int64(1); order <= 50; order++ {
		if err := d.shop.createOrder(ctx, order, priceOf(order)); err != nil {
			return err
		}
	}
	fmt.Fprintln(d.out, "Listening on", d.url)

	for {
		select {
		case <-time.After(10 * time.Second):
			d.provider.DeliverEvents(ctx, d.url+"/webhook")
		case <-ctx.Done():
			return nil
		}
	}
}

// audit returns an error if the shop's orders differ from the provider's ledger.
func audit(ctx context.Context, s *shop, provider *standin.Provider) error {
	orders, err := s.listOrders(ctx)
	if err != nil {
		return err
	}
	if err := standin.Audit(orders, provider.Ledger()); err != nil {
		return fmt.Errorf("the orders differ from the provider's ledger:\n%w", err)
	}
	return nil
}

func (s *shop) listOrders(ctx context.Context) ([]standin.Order, error) {
	rows, err := s.db.QueryContext(ctx, `SELECT id, cents, state, (SELECT count(*) FROM tickets WHERE order_id = orders.id) FROM orders ORDER BY id`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var orders []standin.Order
	for rows.Next() {
		var order standin.Order
		if err := rows.Scan(&order.ID, &order.Cents, &order.State, &order.Tickets); err != nil {
			return nil, err
		}
		orders = append(orders, order)
	}
	return orders, rows.Err()
}
