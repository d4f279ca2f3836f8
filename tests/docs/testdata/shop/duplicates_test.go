package shop

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
)

func TestDuplicates_Lock(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, pay := s.r, s.handle
		//docs:block docs/duplicates.md ginlock.ByParam("order"), pay)

		order := shopRequest{path: "/orders/42/pay"}
		s.during(order, func() {
			busy := s.want("a concurrent duplicate", order, http.StatusConflict, 0)
			wantEqual(t, "Retry-After", busy.Header().Get("Retry-After"), "1")
			s.want("another order", shopRequest{path: "/orders/43/pay"}, http.StatusCreated, 1)
		})
		s.want("a sequential duplicate", order.withBody("card=1"), http.StatusCreated, 1)
	})
}

func TestDuplicates_Cooldown(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, pay := s.r, s.handle
		//docs:block docs/duplicates.md WithCooldown(5*time.Second)
		r.POST("/orders/:order/cancel", ginlock.ByParam("order"), s.handle)

		payment, cancellation := shopRequest{path: "/orders/42/pay"}, shopRequest{path: "/orders/42/cancel"}
		s.during(payment, func() { s.want("a cancellation during the payment", cancellation, http.StatusConflict, 0) })
		s.want("a cancellation after it", cancellation, http.StatusCreated, 1)
		completed := s.want("a second payment", payment, http.StatusConflict, 0)
		wantEqual(t, "is completed", strings.Contains(completed.Body.String(), "#hdr-Completed"), true)
		wantEqual(t, "X-Should-Retry", completed.Header().Get("X-Should-Retry"), "false")

		time.Sleep(6 * time.Second)
		s.respond = func(c *gin.Context) { c.Status(http.StatusPaymentRequired) }
		s.want("a declined card", payment, http.StatusPaymentRequired, 1)
		s.want("the next card", payment, http.StatusPaymentRequired, 1)
	})
}

// The provider has charged when the client disconnects, so the call must not be canceled.
func TestDuplicates_CooldownAfterDisconnect(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, pay := s.r, s.handle
		//docs:block docs/duplicates.md WithCooldown(5*time.Second)

		ctx, disconnect := context.WithCancel(t.Context())
		s.respond = func(c *gin.Context) {
			disconnect()
			select {
			case <-time.After(time.Second):
				c.Status(http.StatusCreated)
			case <-c.Request.Context().Done():
				c.Status(http.StatusBadGateway)
			}
		}
		send(ctx, r, "/orders/42/pay", "")
		s.want("the retry", shopRequest{path: "/orders/42/pay"}, http.StatusConflict, 0)
	})
}

// A browser cancels the first request at a second click. That click gets busy, so the first must finish.
func TestDuplicates_CooldownAfterSecondClick(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, user, create, pay := s.r.Use(s.auth), sessionUser, s.handle, s.handle
		//docs:block docs/duplicates.md user, ginlock.BodyHash()
		//docs:block docs/duplicates.md /tickets/:id/review
		//docs:block docs/duplicates.md WithCooldown(time.Minute)

		for _, path := range []string{"/orders", "/tickets/1/review", "/orders/42/pay"} {
			saved := 0
			s.respond = func(c *gin.Context) {
				time.Sleep(400 * time.Millisecond) // a step that takes no context
				if c.Request.Context().Err() != nil {
					c.Status(http.StatusInternalServerError) // the transaction has rolled back
					return
				}
				saved++
				c.Status(http.StatusCreated)
			}

			click := shopRequest{path: path, user: "7", body: "sku=1"}
			ctx, disconnect := context.WithCancel(t.Context())
			var first sync.WaitGroup
			first.Go(func() { send(ctx, s.r, path, click.body, "User", click.user) })
			synctest.Wait()

			disconnect()
			s.want(path+": the second click", click, http.StatusConflict, 0)
			first.Wait()
			wantEqual(t, path+": saved submissions", saved, 1)
			s.want(path+": a third click", click, http.StatusConflict, 0)
		}
	})
}

func TestDuplicates_Idempotency(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, auth := s.r, s.auth
		//docs:block docs/duplicates.md as set by auth
		s.wantIdempotency(http.StatusCreated)

		r.POST("/tokens", ginlock.Idempotency(user, time.Hour, ginlock.WithMaxReplay(0)), s.handle)
		s.want("a secret", keyedPost("/tokens", "a"), http.StatusCreated, 1)
		s.want("its replay, despite the route's own option", keyedPost("/tokens", "a"), http.StatusCreated, 0)
	})
}

func TestDuplicates_OnAllRoutes(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, auth, user := s.r, s.auth, sessionUser
		//docs:block docs/duplicates.md ginlock.WithSkipper(
		s.wantIdempotency(http.StatusCreated)

		req := keyedPost("/cart", "shared")
		s.want("one tenant", req, http.StatusCreated, 1)
		req.tenant = "other"
		s.want("the same user ID in another tenant", req, http.StatusCreated, 1)

		large := "file=" + strings.Repeat("x", 1<<20)
		s.want("an upload elsewhere", keyedPost("/cart", "large").withBody(large), http.StatusRequestEntityTooLarge, 0)
		for path := range exempt {
			r.POST(path, s.handle)
			s.want(path, keyedPost(path, path).withBody(large), http.StatusCreated, 1)
			s.want(path+", again", keyedPost(path, path).withBody(large), http.StatusCreated, 1)
		}
	})
}

func TestDuplicates_RequiredKey(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, user, create := s.r.Use(s.auth), sessionUser, s.handle
		//docs:block docs/duplicates.md ginlock.Header("Idempotency-Key")

		s.want("no key", keyedPost("/orders", ""), http.StatusBadRequest, 0)
		s.want("no user", shopRequest{path: "/orders", key: "a"}, http.StatusBadRequest, 0)
		for key, body := range map[string]string{"empty": "", "form": "sku=1", "json": `{"sku":1}`} {
			req := keyedPost("/orders", key).withBody(body)
			s.want("the body "+body, req, http.StatusCreated, 1)
			s.want("its retry", req, http.StatusCreated, 0)
		}
		s.want("a quoted key", keyedPost("/orders", `"empty"`), http.StatusCreated, 0)
	})
}

func TestDuplicates_BodyHash(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, user, create := s.r.Use(s.auth), sessionUser, s.handle
		//docs:block docs/duplicates.md user, ginlock.BodyHash()

		s.want("no body", shopRequest{path: "/orders", user: "7"}, http.StatusBadRequest, 0)
		s.want("no user", shopRequest{path: "/orders", body: "sku=1"}, http.StatusBadRequest, 0)
		for _, body := range []string{"sku=1", `{"sku":1}`} {
			req := shopRequest{path: "/orders", user: "7", body: body}
			s.want(body, req, http.StatusCreated, 1)
			s.want("a second click", req, http.StatusConflict, 0)
			s.want("another customer", shopRequest{path: "/orders", user: "8", body: body}, http.StatusCreated, 1)
			time.Sleep(11 * time.Second)
			s.want("a later order", req, http.StatusCreated, 1)
		}
	})
}

func TestDuplicates_TwoMiddlewares(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, user, pay := s.r.Use(s.auth), sessionUser, s.handle
		//docs:block docs/duplicates.md WithCooldown(time.Minute)

		first, second := keyedPost("/orders/42/pay", "a"), keyedPost("/orders/42/pay", "b")
		s.during(first, func() { s.want("a second click during the payment", second, http.StatusConflict, 0) })
		s.want("a retry", first, http.StatusCreated, 0)
		s.want("a second click after it", second, http.StatusConflict, 0)
		s.want("a click without a key", shopRequest{path: first.path}, http.StatusConflict, 0)

		time.Sleep(61 * time.Second)
		s.want("the second click, whose rejection was not stored", second, http.StatusCreated, 1)
	})
}

func TestDuplicates_Form(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, user := s.r.Use(s.auth), sessionUser
		//docs:block docs/duplicates.md ginlock.Form("token")

		form := shopRequest{path: "/orders", user: "7", body: "token=t1&sku=1"}
		s.want("no token", form.withBody("sku=1"), http.StatusBadRequest, 0)
		s.want("no user", shopRequest{path: "/orders", body: form.body}, http.StatusBadRequest, 0)

		release := hold(t, `user\:7:token\:t1`)
		go func() { time.Sleep(time.Second); release() }()
		began := time.Now()
		s.want("a click that waits", form, http.StatusSeeOther, 0)
		wantEqual(t, "it has waited", time.Since(began) >= time.Second, true)
		synctest.Wait()

		header := s.want("the second click", form, http.StatusSeeOther, 0).Header()
		wantEqual(t, "Location", header.Get("Location"), "/orders/42")
		wantEqual(t, "Idempotency-Replayed", header.Get("Idempotency-Replayed"), "true")
	})
}

func TestDuplicates_BodyHashWithParameter(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, user, create := s.r.Use(s.auth), sessionUser, s.handle
		//docs:block docs/duplicates.md /tickets/:id/review

		for _, path := range []string{"/tickets/1/review", "/tickets/2/review"} {
			review := shopRequest{path: path, user: "7", body: "stars=5"}
			s.want(path, review, http.StatusCreated, 1)
			s.want(path+", again", review, http.StatusConflict, 0)
		}
	})
}
