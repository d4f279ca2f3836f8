package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
)

// duplicates measures what it costs to reject a duplicate, to store a response and to replay it.
func duplicates(b *bench) {
	addr, counted := b.startRedis()
	locks, otherProcess := newLocks(addr), newLocks(addr)
	_, err := locks.Acquire(context.Background(), "order:42")
	check(err)

	r := newGin()
	key, useLocks := ginlock.Header("Idempotency-Key"), ginlock.WithLocker(locks)
	respond := func(c *gin.Context) { c.String(http.StatusCreated, "order 42") }
	r.POST("/orders/:order", ginlock.ByParam("order", useLocks), respond)
	r.POST("/locked", ginlock.By(key, useLocks), respond)
	r.POST("/replayed", ginlock.By(key, useLocks, ginlock.WithReplay(time.Minute)), respond)

	submissions := 0
	newKey := func() string {
		submissions++
		return strconv.Itoa(submissions)
	}

	var candidates []string
	requests := map[string]func(){}
	add := func(title string, request func()) {
		candidates = append(candidates, title)
		requests[title] = request
	}
	add("Acquire is refused, holder in this process", acquireHeldKey(locks))
	add("Acquire is refused, holder in another process", acquireHeldKey(otherProcess))
	add("gin responds 409, holder in this process", postOrder(r, http.StatusConflict))
	add("gin request under a lock", func() { submit(r, "/locked", newKey()) })
	add("gin request whose response is stored", func() { submit(r, "/replayed", newKey()) })
	add("gin request whose response is replayed", func() { submit(r, "/replayed", "same") })

	measured := b.compare("duplicates", candidates, func(name string, _ int) sample { return repeat(150*time.Millisecond, counted, requests[name]) })
	var rows [][]string
	for _, name := range candidates {
		rows = append(rows, cells(name, number(measured.median(name, sample.micros)), fmt.Sprintf("%.0f", measured.median(name, sample.commands))))
	}
	b.table(cells("", "µs", "Redis commands"), rows...)
}

func acquireHeldKey(locks *core.Locks) func() {
	return func() {
		if _, err := locks.Acquire(context.Background(), "order:42"); !errors.Is(err, core.ErrNotAcquired) {
			panic(fmt.Sprintf("got %v, want ErrNotAcquired", err))
		}
	}
}

func submit(handler http.Handler, path, idempotencyKey string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, path, http.NoBody)
	r.Header.Set("Idempotency-Key", idempotencyKey)
	handler.ServeHTTP(w, r)
	checkStatus(w.Code, http.StatusCreated)
}
