package shop

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

const (
	hashedQuery = `{"extensions":{"persistedQuery":{"version":1,"sha256Hash":"ab"}}}`
	fullQuery   = `{"extensions":{"persistedQuery":{"version":1,"sha256Hash":"ab"}},"query":"mutation { pay }"}`

	graphQLUnknown = `{"errors":[{"message":"PersistedQueryNotFound"}]}`
	graphQLFailed  = `{"errors":[{"message":"failed"}]}`
	graphQLPaid    = `{"data":{"pay":"paid"}}`
)

// payField is one call of the mutation pay.
type payField struct {
	user, path, idempotencyKey string
	arguments                  string // as JSON
}

var errNoIdempotencyKey = errors.New("the idempotency key is missing")

// resolve follows the advice of the recipes.
func (f payField) resolve(ctx context.Context) error {
	if f.idempotencyKey == "" {
		return errNoIdempotencyKey
	}

	key := core.JoinKey(f.user, "pay", f.path, f.idempotencyKey)
	fingerprint := core.WithFingerprint(fmt.Sprintf("%x", sha256.Sum256([]byte(f.arguments))))
	_, err := core.Once(context.WithoutCancel(ctx), locks, key, time.Hour, func(ctx context.Context) (bool, error) {
		return true, work(ctx)
	}, fingerprint, core.WithMaxHold(time.Minute))
	return err
}

// serveGraphQL stands for a GraphQL server that knows no persisted query, and has one resolver.
func serveGraphQL(c *gin.Context) {
	var req struct {
		Query     string
		Variables json.RawMessage
	}
	if err := c.ShouldBindJSON(&req); err != nil || req.Query == "" {
		c.String(http.StatusOK, graphQLUnknown)
		return
	}

	field := payField{c.GetHeader("User"), "pay", c.GetHeader("Idempotency-Key"), string(req.Variables)}
	if field.resolve(c.Request.Context()) != nil {
		c.String(http.StatusOK, graphQLFailed)
		return
	}
	c.String(http.StatusOK, graphQLPaid)
}

// newGraphQL puts serveGraphQL behind Idempotency.
func newGraphQL(t *testing.T, opts ...ginlock.Option) (post func(key, body string) *httptest.ResponseRecorder) {
	r := gin.New()
	r.Use(ginlock.Idempotency(userHeader, time.Hour, opts...))
	r.POST("/graphql", serveGraphQL)
	return func(key, body string) *httptest.ResponseRecorder {
		return send(t.Context(), r, "/graphql", body, "Content-Type", "application/json", "User", "ada", "Idempotency-Key", key)
	}
}

func TestGraphQL_BehindIdempotency(t *testing.T) {
	withPods(t, func(t *testing.T) {
		post := newGraphQL(t)
		countWork(0, errWork)
		wantEqual(t, "a persisted query", post("k1", hashedQuery).Body.String(), graphQLUnknown)
		wantEqual(t, "its full text", post("k1", fullQuery).Code, http.StatusUnprocessableEntity)
		wantEqual(t, "a payment that fails", post("k2", fullQuery).Body.String(), graphQLFailed)
		wantEqual(t, "its retry", post("k2", fullQuery).Body.String(), graphQLFailed)
	})
}

func TestGraphQL_Exempt(t *testing.T) {
	withPods(t, func(t *testing.T) {
		post := newGraphQL(t, ginlock.WithSkipper(func(c *gin.Context) bool { return c.FullPath() == "/graphql" }))
		runs := countWork(0, errWork)
		wantEqual(t, "a persisted query", post("k", hashedQuery).Body.String(), graphQLUnknown)
		wantEqual(t, "its full text, whose payment fails", post("k", fullQuery).Body.String(), graphQLFailed)
		wantEqual(t, "its retry", post("k", fullQuery).Body.String(), graphQLPaid)
		wantEqual(t, "a retry of the success", post("k", fullQuery).Body.String(), graphQLPaid)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestGraphQL_DisconnectPaysOnce(t *testing.T) {
	withPods(t, func(t *testing.T) {
		field := payField{"ada", "pay", "k", `{"amount":10}`}
		request, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		charges := 0
		work = func(ctx context.Context) error {
			charges++
			disconnect() // before the payment provider has replied
			synctest.Wait()
			return ctx.Err()
		}

		_ = field.resolve(request) // the client has gone
		wantError(t, field.resolve(t.Context()), nil)
		wantEqual(t, "charges", charges, 1)
	})
}

func TestGraphQL_OtherPaymentIsNotReplayed(t *testing.T) {
	withPods(t, func(t *testing.T) {
		runs := countWork(0)
		pay := func(path, key, arguments string) error {
			return payField{"ada", path, key, arguments}.resolve(t.Context())
		}
		wantError(t, pay("first", "", `{"amount":10}`), errNoIdempotencyKey)
		wantError(t, pay("first", "k", `{"amount":10}`), nil)
		wantError(t, pay("first", "k", `{"amount":999}`), core.ErrNotAcquired)
		wantError(t, pay("second", "k", `{"amount":10}`), nil)
		wantEqual(t, "runs", runs.Load(), 2)
	})
}

func TestGraphQL_HungWorkFreesTheKey(t *testing.T) {
	withPods(t, func(t *testing.T) {
		work = func(context.Context) error {
			<-t.Context().Done()
			return errWork
		}
		field := payField{"ada", "pay", "k", `{"amount":10}`}
		go func() { _ = field.resolve(t.Context()) }()
		time.Sleep(5 * time.Minute)
		synctest.Wait()

		runs := countWork(0)
		wantError(t, field.resolve(t.Context()), nil)
		wantEqual(t, "runs of the retry", runs.Load(), 1)
	})
}
