//go:build unix

package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"time"

	"github.com/latchkit/latchkit/examples/checkout/standin"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// providerFault is an error response of the provider, or of a gateway in front of it.
type providerFault struct {
	status     int
	isReplayed bool
	body       string
}

func (p providerFault) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if p.isReplayed {
		w.Header().Set("Idempotent-Replayed", "true")
	}
	w.WriteHeader(p.status)
	_, _ = io.WriteString(w, p.body)
}

var (
	// inconclusiveFaults do not say whether an earlier call has charged the key.
	inconclusiveFaults = []providerFault{
		{http.StatusBadRequest, false, `{}`},
		{http.StatusBadRequest, true, `{"code": "other_par`},
		{http.StatusTooManyRequests, false, `{"code": "rate_limit"}`},
		{http.StatusBadGateway, false, `<html>`},
	}
	// allFaults adds the one that would free the order if the call created a payment.
	allFaults = append([]providerFault{{http.StatusBadRequest, true, `{}`}}, inconclusiveFaults...)
)

// retryDuringFaults retries a click once for each fault, which the shop's calls that match pattern get.
// No fault may free the order.
func (f *fixture) retryDuringFaults(order int64, first click, pattern string, faults []providerFault) {
	target, err := url.Parse(f.provider.URL)
	f.must(err)

	for _, fault := range faults {
		mux := http.NewServeMux()
		mux.Handle(pattern, fault)
		mux.Handle("/", httputil.NewSingleHostReverseProxy(target))
		gateway := httptest.NewServer(mux)

		f.shop.provider.url = gateway.URL
		if got := f.sendWhile(first, f.urls[0], isLockRejection); got.status != http.StatusInternalServerError {
			f.Errorf("the retry got %d %s while %s got %+v, want 500", got.status, got.body, pattern, fault)
		}
		gateway.Close()
	}

	// If the order is free, this charges it again, which the audit finds.
	f.shop.provider.url = f.provider.URL
	f.wantPaying(order)
}

func testFailedRepeat(f *fixture) {
	order := f.newOrder()
	first := payClick(order, standin.CardLostReply)
	f.want("the payment", first, http.StatusInternalServerError)

	f.retryDuringFaults(order, first, "POST /payments", inconclusiveFaults)
	f.want("a retry after the faults", first, http.StatusCreated)
}

func testFailedFetchOrCancellation(f *fixture) {
	p := f.beginPending()
	p.atProvider("fail", http.StatusOK)
	f.retryDuringFaults(p.order, p.click, "POST /payments/{id}/cancel", allFaults)

	p.atProvider("complete", http.StatusOK)
	f.retryDuringFaults(p.order, p.click, "GET /payments/{id}", allFaults)
	f.want("a retry after the faults", p.click, http.StatusCreated)
}

// The provider charges, and replies only after the shop's timeout.
func testChargeTimeout(f *fixture) {
	order := f.newOrder()
	first := payClick(order, standin.CardGood)
	duringCharge := f.holdCharges(1)

	// On a busy machine the call can time out before it reaches the provider.
	f.shop.provider.timeout = 50 * time.Millisecond
	testwait.Until(f, "the provider has charged", func() bool {
		f.shop.provider.timeout *= 2
		if got := f.sendWhile(first, f.urls[0], isLockRejection); got.status != http.StatusInternalServerError {
			f.Errorf("the payment got %d %s, want 500", got.status, got.body)
		}
		return len(f.provider.Ledger()) > 0 || f.Failed()
	})
	f.shop.provider.timeout = chargeTimeout

	duringCharge(func() { f.wantPaying(order) })
	if got := f.sendWhile(first, f.urls[1], isProcessing); got.status != http.StatusCreated {
		f.Errorf("the retry got %d %s, want 201", got.status, got.body)
	}
}
