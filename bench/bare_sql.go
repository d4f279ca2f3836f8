package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"io"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
)

// The lock that a service would write for itself: no renewal or fencing token.
const (
	bareSchema  = `CREATE TABLE bare_locks (key text COLLATE "C" PRIMARY KEY, owner text NOT NULL, expires timestamptz NOT NULL)`
	bareAcquire = `INSERT INTO bare_locks VALUES ($1, $2, now() + $3 * interval '1 second')
		ON CONFLICT (key) DO UPDATE SET owner = excluded.owner, expires = excluded.expires WHERE bare_locks.expires < now()`
	bareRelease = `DELETE FROM bare_locks WHERE key = $1 AND owner = $2`
)

// The idempotency keys that a service would write for itself. A new key takes two statements, and
// holds no connection while the handler runs.
const (
	bareResponsesSchema = `CREATE TABLE bare_responses (key text COLLATE "C" PRIMARY KEY, owner text NOT NULL,
		expires timestamptz NOT NULL, fingerprint bytea NOT NULL, status int NOT NULL, body bytea)`
	bareClaim = `INSERT INTO bare_responses VALUES ($1, $2, now() + $3 * interval '1 second', $4, 0)
		ON CONFLICT (key) DO UPDATE SET owner = excluded.owner, expires = excluded.expires, fingerprint = excluded.fingerprint, status = 0
		WHERE bare_responses.expires < now()`
	bareStore = `UPDATE bare_responses SET expires = now() + $3 * interval '1 second', status = $4, body = $5 WHERE key = $1 AND owner = $2`
	bareLoad  = `SELECT fingerprint, status, body FROM bare_responses WHERE key = $1`
)

// keepResponses is how long both bare statements and latchkit store a response.
const keepResponses = 24 * time.Hour

// openPool returns a pool that keeps its connections, and with them pgx's prepared statements.
func openPool(dsn string, size int) *sql.DB {
	db, err := sql.Open("pgx", dsn)
	check(err)
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db
}

func bareSQLMiddleware(db *sql.DB) gin.HandlerFunc {
	return func(c *gin.Context) {
		ctx, key, owner := c.Request.Context(), "order:"+c.Param("order"), rand.Text()
		if !writeRow(ctx, db, bareAcquire, key, owner, lockTTL.Seconds()) {
			c.AbortWithStatus(http.StatusConflict)
			return
		}

		defer writeRow(context.WithoutCancel(ctx), db, bareRelease, key, owner)
		c.Next()
	}
}

func bareIdempotencyMiddleware(db *sql.DB) gin.HandlerFunc {
	return func(c *gin.Context) {
		body, err := io.ReadAll(c.Request.Body)
		check(err)
		c.Request.Body = io.NopCloser(bytes.NewReader(body))
		fingerprint := sha256.Sum256(append([]byte(c.Request.URL.Path+"\n"), body...))

		ctx, key, owner := c.Request.Context(), benchUser+":"+c.GetHeader("Idempotency-Key"), rand.Text()
		if !writeRow(ctx, db, bareClaim, key, owner, lockTTL.Seconds(), fingerprint[:]) {
			respondToRetry(c, db, key, fingerprint[:])
			return
		}

		response := &copyingWriter{ResponseWriter: c.Writer}
		c.Writer = response
		c.Next()
		writeRow(context.WithoutCancel(ctx), db, bareStore, key, owner, keepResponses.Seconds(), response.Status(), response.body)
	}
}

func respondToRetry(c *gin.Context, db *sql.DB, key string, fingerprint []byte) {
	var (
		firstFingerprint, body []byte
		status                 int
	)
	check(db.QueryRowContext(c.Request.Context(), bareLoad, key).Scan(&firstFingerprint, &status, &body))

	c.Abort()
	switch {
	case !bytes.Equal(fingerprint, firstFingerprint):
		c.Status(http.StatusUnprocessableEntity)
	case status == 0:
		c.Status(http.StatusConflict)
	default:
		c.Data(status, gin.MIMEPlain, body)
	}
}

// writeRow runs a statement, and reports whether it changed a row.
func writeRow(ctx context.Context, db *sql.DB, statement string, args ...any) bool {
	result, err := db.ExecContext(ctx, statement, args...)
	check(err)
	changed, err := result.RowsAffected()
	check(err)
	return changed > 0
}

// copyingWriter keeps a copy of the response's body.
type copyingWriter struct {
	gin.ResponseWriter
	body []byte
}

func (w *copyingWriter) Write(data []byte) (int, error) {
	w.body = append(w.body, data...)
	return w.ResponseWriter.Write(data)
}
