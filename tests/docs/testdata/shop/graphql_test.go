package shop

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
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

// serveGraphQL stands for a GraphQL server that knows no persisted query, and whose one resolver
// follows the advice of the recipes.
func serveGraphQL(c *gin.Context) {
	var req struct{ Query string }
	if err := c.ShouldBindJSON(&req); err != nil || req.Query == "" {
		c.String(http.StatusOK, graphQLUnknown)
		return
	}

	key := core.JoinKey(c.GetHeader("User"), "pay", c.GetHeader("Idempotency-Key"))
	result, err := core.Once(c.Request.Context(), locks, key, time.Hour, func(ctx context.Context) (string, error) {
		return graphQLPaid, work(ctx)
	})
	if err != nil {
		result = graphQLFailed
	}
	c.String(http.StatusOK, result)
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
