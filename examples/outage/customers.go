package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
)

const ordersPerRoute = 10

// sales counts orders. Those that were paid twice also count as sold.
type sales struct{ sold, refused, paidTwice int }

// buy pays new orders through one route, and counts their payments in the database.
func buy(ctx context.Context, shop []*instance, db *store, route string) (result sales, err error) {
	for range ordersPerRoute {
		order := rand.Text()
		errs := make([]error, len(shop))
		var clicks sync.WaitGroup
		for i, in := range shop {
			clicks.Go(func() { errs[i] = click(ctx, in, "/orders/"+order+route) })
		}
		clicks.Wait()

		payments, err := countPayments(ctx, db, order)
		if err := errors.Join(append(errs, err)...); err != nil {
			return result, err
		}
		if payments == 0 {
			result.refused++
		} else {
			result.sold++
		}
		if payments > 1 {
			result.paidTwice++
		}
	}
	return result, nil
}

// click sends a payment with a new idempotency key, as a second click does.
func click(ctx context.Context, in *instance, path string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, in.server.URL+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Idempotency-Key", rand.Text())

	response, err := in.server.Client().Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	switch response.StatusCode {
	case http.StatusCreated, http.StatusConflict, http.StatusServiceUnavailable:
		return nil
	default:
		return fmt.Errorf("POST %s: %s", path, response.Status)
	}
}
