package shop

import (
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
)

func TestKeys_Named(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, pay := s.r, s.handle
		//docs:block docs/keys.md ginlock.Named("order"

		defer hold(t, "order:42")()
		s.want("an order that a job holds", shopRequest{path: "/orders/42/pay"}, http.StatusConflict, 0)
		s.want("another order", shopRequest{path: "/orders/43/pay", body: "card=1"}, http.StatusCreated, 1)
	})
}

// A job with the page's key excludes the route of ExampleJoin.
func TestKeys_JoinKey(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		bySeat := ginlock.Named("seat", ginlock.Join(ginlock.Param("flight"), ginlock.Query("seat")))
		s.r.POST("/flights/:flight/book", ginlock.By(bySeat), s.handle)

		for flight, seat := range map[string]string{"LH1": "4A", "LH:2": "4:A"} {
			//docs:block docs/keys.md core.JoinKey("seat"

			release := hold(t, key)
			s.want("a seat that a job holds", shopRequest{path: "/flights/" + flight + "/book?seat=" + seat}, http.StatusConflict, 0)
			s.want("another seat", shopRequest{path: "/flights/" + flight + "/book?seat=4B"}, http.StatusCreated, 1)
			release()
		}
	})
}

// The page warns of this key.
func TestKeys_ParamInsideOwnFunction(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		own := func(c *gin.Context) (string, error) { return ginlock.Param("id")(c) }
		s.r.POST("/orders/:id/pay", ginlock.By(ginlock.Named("order", own)), s.handle)
		pay := shopRequest{path: "/orders/42/pay"}

		defer hold(t, "order:42")()
		s.want("while order:42 is held", pay, http.StatusCreated, 1)
		defer hold(t, `order:id\:42`)()
		s.want("while the other key is held", pay, http.StatusConflict, 0)
	})
}

func TestKeys_Int(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, pay := s.r, s.handle
		//docs:block docs/keys.md ginlock.Int(

		defer hold(t, "order:42")()
		for _, order := range []string{"42", "042", "+42"} {
			s.want(order, shopRequest{path: "/orders/" + order + "/pay"}, http.StatusConflict, 0)
		}
		s.want("another order", shopRequest{path: "/orders/43/pay"}, http.StatusCreated, 1)
		s.want("not a number", shopRequest{path: "/orders/new/pay"}, http.StatusBadRequest, 0)
	})
}

func TestKeys_OwnFunction(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, pay := s.r, s.handle
		//docs:block docs/keys.md ginlock.Named("coupon"

		defer hold(t, "coupon:SALE")()
		s.want("another spelling", shopRequest{path: "/coupons/sale%20/redeem"}, http.StatusConflict, 0)
		s.want("another coupon", shopRequest{path: "/coupons/gift/redeem"}, http.StatusCreated, 1)
		s.want("a blank coupon", shopRequest{path: "/coupons/%20/redeem"}, http.StatusBadRequest, 0)
	})
}

func TestKeys_JSONFingerprint(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, auth, user := s.r, s.auth, sessionUser
		//docs:block docs/keys.md ginlock.JSONHash()
		s.wantIdempotency(http.StatusBadRequest)

		req := keyedPost("/cart", "encoded")
		s.want("a request", req.withBody(`{"a":1,"b":2}`), http.StatusCreated, 1)
		s.want("a retry that is encoded anew", req.withBody(`{ "b": 2, "a": 1 }`), http.StatusCreated, 0)
	})
}

func TestKeys_SortedQuery(t *testing.T) {
	withPods(t, func(t *testing.T) {
		s := newStorefront(t)
		r, auth, user := s.r, s.auth, sessionUser
		//docs:block docs/keys.md sortQuery
		s.wantIdempotency(http.StatusCreated)

		s.want("a request", keyedPost("/cart?a=1&b=2", "query"), http.StatusCreated, 1)
		s.want("a reordered retry", keyedPost("/cart?b=2&a=1", "query"), http.StatusCreated, 0)
		s.want("another query", keyedPost("/cart?a=1&b=3", "query"), http.StatusUnprocessableEntity, 0)
	})
}
