package adaptertest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
)

// A browser picks a new boundary for each click.
func cooldownOfMultipartForm(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, Route{Path: "/orders", Key: join(custom("ada", nil), from("body", "")),
		Options: HTTPOptions{Options: Options{Locker: locktest.New(t), Cooldown: time.Minute}}})

	for _, click := range []struct {
		boundary, amount, file string
		want                   int
	}{
		{"----FormBoundary1", "5", "invoice", http.StatusCreated},
		{"----FormBoundary22", "5", "invoice", http.StatusConflict},
		{"----FormBoundary1", "6", "invoice", http.StatusCreated},
		{"----FormBoundary1", "5", "receipt", http.StatusCreated},
	} {
		body := strings.Join([]string{
			"--" + click.boundary, `Content-Disposition: form-data; name="amount"`, "", click.amount,
			"--" + click.boundary, `Content-Disposition: form-data; name="file"; filename="a.txt"`, "", click.file,
			"--" + click.boundary + "--", "",
		}, "\r\n")
		header := http.Header{"Content-Type": {"multipart/form-data; boundary=" + click.boundary}}

		if got := service.do(t.Context(), http.MethodPost, "/orders", header, strings.NewReader(body)); got.status != click.want {
			t.Errorf("the click %+v got %+v, want %d", click, got, click.want)
		}
	}
}

// This is the key that the comment of BodyHash recommends.
func cooldownOfBodyAndParam(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, Route{Path: "/tickets/:id/review", Key: join(custom("ada", nil), byParam("id"), from("body", "")),
		Options: HTTPOptions{Options: Options{Locker: locktest.New(t), Cooldown: time.Minute}}})

	for _, review := range []struct {
		ticket string
		want   int
	}{{"1", http.StatusCreated}, {"2", http.StatusCreated}, {"1", http.StatusConflict}} {
		got := service.do(t.Context(), http.MethodPost, "/tickets/"+review.ticket+"/review", jsonType, strings.NewReader(`{"stars":5}`))
		if got.status != review.want {
			t.Errorf("the review of ticket %s got %+v, want %d", review.ticket, got, review.want)
		}
	}
}
