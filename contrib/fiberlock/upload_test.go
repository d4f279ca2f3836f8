package fiberlock_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/timeout"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// These tests repeat the shared suite's cases about uploads on fasthttp's own server.

// serveUploads starts an app that has a stored response for the key "done", and returns its address.
// Each of outer wraps the lock.
func serveUploads(t *testing.T, config fiber.Config, outer ...func(fiber.Handler) fiber.Handler) string {
	app := fiber.New(config)
	lock := fiberlock.By(fiberlock.Header("K"), fiberlock.WithLocker(locktest.New(t, core.WithWait(time.Minute))),
		fiberlock.WithReplay(time.Hour), fiberlock.WithoutFingerprint())
	for _, wrap := range outer {
		lock = wrap(lock)
	}
	app.Post("/o/:id", lock, func(c fiber.Ctx) error { return c.SendString("run 1") })

	s := serve(t, app)
	s.do("POST", "/o/1", nil, "K", "done")
	return strings.TrimPrefix(s.url, "http://")
}

func TestReplay_ClientSendsBeforeItReads(t *testing.T) {
	const size = adaptertest.UploadSize
	for name, config := range map[string]fiber.Config{
		"buffered": {BodyLimit: size},
		"streamed": {StreamRequestBody: true},
	} {
		t.Run(name, func(t *testing.T) {
			head := adaptertest.UploadHead("HTTP/1.1", size)
			adaptertest.WantReplay(t, adaptertest.SendUpload(t, serveUploads(t, config), head, size))
		})
	}
}

// fasthttp asks for the body before any handler runs, so the client sends it.
func TestReplay_StreamedUploadWithExpect(t *testing.T) {
	head := adaptertest.UploadHead("HTTP/1.1", adaptertest.UploadSize, "Expect: 100-continue")
	conn := adaptertest.SendUpload(t, serveUploads(t, fiber.Config{StreamRequestBody: true}), head, 0)

	const want = "HTTP/1.1 100 Continue\r\n\r\n"
	got := make([]byte, len(want))
	if _, err := io.ReadFull(conn, got); string(got) != want {
		t.Fatalf("got %q and the error %v, want %q", got, err, want)
	}
	if _, err := conn.Write(make([]byte, adaptertest.UploadSize)); err != nil {
		t.Fatalf("sending the body: %v; want the server to read all of it", err)
	}
	adaptertest.WantReplay(t, conn)
}

func TestReplay_StreamedUploadEndsEarly(t *testing.T) {
	head := adaptertest.UploadHead("HTTP/1.1", adaptertest.UploadSize)
	conn := adaptertest.SendUpload(t, serveUploads(t, fiber.Config{StreamRequestBody: true}), head, adaptertest.UploadSize-1)
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	adaptertest.WantReplay(t, conn)
}

// The client never sends the rest of its body, so only a server that leaves it unread responds.
func TestReplay_StreamedUploadInsideATimeout(t *testing.T) {
	addr := serveUploads(t, fiber.Config{StreamRequestBody: true}, func(lock fiber.Handler) fiber.Handler {
		return timeout.New(lock, timeout.Config{Timeout: time.Hour})
	})
	const prefetched = 8 << 10 // fasthttp reads this much before it calls a handler
	adaptertest.WantReplay(t, adaptertest.SendUpload(t, addr, adaptertest.UploadHead("HTTP/1.1", adaptertest.UploadSize), prefetched))
}
