//go:build unix

package sqllock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/valyala/fasthttp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/sqllock"
)

const (
	replayKeep = 36 * time.Hour
	mismatch   = "mismatch"
)

type (
	// payFunc is the work of a handler.
	payFunc func(ctx context.Context) (receipt string, err error)
	// submitFunc sends body under one idempotency key, and returns the receipt, or mismatch.
	submitFunc func(body string) string
)

// adapters put pay behind replay and a lock on the order. In HTTP, WithSuccess accepts every
// status, so that only the mismatch itself keeps the 422 from being stored.
var adapters = map[string]func(locks *core.Locks, pay payFunc) submitFunc{
	"gin": func(locks *core.Locks, pay payFunc) submitFunc {
		r := gin.New()
		r.POST("/orders/:order",
			ginlock.By(ginlock.Header("Idempotency-Key"), ginlock.WithLocker(locks), ginlock.WithReplay(replayKeep),
				ginlock.WithSuccess(func(*gin.Context) bool { return true })),
			ginlock.ByParam("order", ginlock.WithLocker(locks)),
			func(c *gin.Context) {
				receipt, err := pay(c.Request.Context())
				if err != nil {
					c.Error(err)
					return
				}
				c.String(http.StatusCreated, receipt)
			})
		return submitHTTP(r)
	},
	"echo": func(locks *core.Locks, pay payFunc) submitFunc {
		e := echo4.New()
		e.POST("/orders/:order", func(c echo4.Context) error {
			receipt, err := pay(c.Request().Context())
			if err != nil {
				return err
			}
			return c.String(http.StatusCreated, receipt)
		}, echolock.By(echolock.Header("Idempotency-Key"), echolock.WithLocker(locks), echolock.WithReplay(replayKeep),
			echolock.WithSuccess(func(echo4.Context, error) bool { return true })),
			echolock.ByParam("order", echolock.WithLocker(locks)))
		return submitHTTP(e)
	},
	"echo5": func(locks *core.Locks, pay payFunc) submitFunc {
		e := echo5.New()
		e.POST("/orders/:order", func(c *echo5.Context) error {
			receipt, err := pay(c.Request().Context())
			if err != nil {
				return err
			}
			return c.String(http.StatusCreated, receipt)
		}, echo5lock.By(echo5lock.Header("Idempotency-Key"), echo5lock.WithLocker(locks), echo5lock.WithReplay(replayKeep),
			echo5lock.WithSuccess(func(*echo5.Context, error) bool { return true })),
			echo5lock.ByParam("order", echo5lock.WithLocker(locks)))
		return submitHTTP(e)
	},
	"fiber": func(locks *core.Locks, pay payFunc) submitFunc {
		app := fiber.New()
		app.Post("/orders/:order",
			fiberlock.By(fiberlock.Header("Idempotency-Key"), fiberlock.WithLocker(locks), fiberlock.WithReplay(replayKeep),
				fiberlock.WithSuccess(func(fiber.Ctx, error) bool { return true })),
			fiberlock.ByParam("order", fiberlock.WithLocker(locks)),
			func(c fiber.Ctx) error {
				receipt, err := pay(c.Context())
				if err != nil {
					return err
				}
				return c.Status(http.StatusCreated).SendString(receipt)
			})

		handle := app.Handler()
		return func(body string) string {
			var c fasthttp.RequestCtx
			c.Request.Header.SetMethod(http.MethodPost)
			c.Request.Header.Set("Idempotency-Key", "8e03978e")
			c.Request.SetRequestURI("/orders/42")
			c.Request.SetBodyString(body)
			handle(&c)
			return describeResponse(c.Response.StatusCode(), string(c.Response.Body()))
		}
	},
	"net/http with RefusalOf": netHTTP(func(w http.ResponseWriter, r *http.Request, err error) {
		httplock.RefusalOf(r.Context(), err).Write(w)
	}),
	"net/http with its own 422": netHTTP(func(w http.ResponseWriter, _ *http.Request, err error) {
		if errors.Is(err, sqllock.ErrMismatch) {
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	}),
	"grpc": func(locks *core.Locks, pay payFunc) submitFunc {
		replay := grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"), grpclock.WithLocker(locks), grpclock.WithReplay(replayKeep))
		lockOrder := grpclock.UnaryServerInterceptor(func(context.Context, any) (string, error) { return "order:42", nil }, grpclock.WithLocker(locks))
		info := &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"}
		handler := func(ctx context.Context, _ any) (any, error) {
			receipt, err := pay(ctx)
			return wrapperspb.String(receipt), err
		}

		return func(body string) string {
			ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("idempotency-key", "8e03978e"))
			reply, err := replay(ctx, wrapperspb.String(body), info, func(ctx context.Context, req any) (any, error) {
				return lockOrder(ctx, req, info, handler)
			})
			switch {
			case status.Code(err) == codes.InvalidArgument:
				return mismatch
			case err != nil:
				return err.Error()
			}
			return reply.(*wrapperspb.StringValue).Value
		}
	},
	"connect": func(locks *core.Locks, pay payFunc) submitFunc {
		replay := connectlock.NewInterceptor(connectlock.Header("Idempotency-Key"), connectlock.WithLocker(locks), connectlock.WithReplay(replayKeep))
		lockOrder := connectlock.NewInterceptor(func(context.Context, any) (string, error) { return "order:42", nil }, connectlock.WithLocker(locks))
		call := replay.WrapUnary(lockOrder.WrapUnary(func(ctx context.Context, _ connect.AnyRequest) (connect.AnyResponse, error) {
			receipt, err := pay(ctx)
			if err != nil {
				return nil, err
			}
			return connect.NewResponse(wrapperspb.String(receipt)), nil
		}))

		return func(body string) string {
			request := connect.NewRequest(wrapperspb.String(body))
			request.Header().Set("Idempotency-Key", "8e03978e")
			response, err := call(context.Background(), request)
			switch {
			case connect.CodeOf(err) == connect.CodeInvalidArgument:
				return mismatch
			case err != nil:
				return err.Error()
			}
			return response.Any().(*wrapperspb.StringValue).Value
		}
	},
}

func netHTTP(writeError func(http.ResponseWriter, *http.Request, error)) func(*core.Locks, payFunc) submitFunc {
	return func(locks *core.Locks, pay payFunc) submitFunc {
		replay := httplock.By(httplock.Header("Idempotency-Key"), httplock.WithLocker(locks), httplock.WithReplay(replayKeep),
			httplock.WithSuccess(func(*http.Request, int) bool { return true }))
		lockOrder := httplock.ByParam("order", httplock.WithLocker(locks))

		mux := http.NewServeMux()
		mux.Handle("POST /orders/{order}", replay(lockOrder(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			receipt, err := pay(r.Context())
			if err != nil {
				writeError(w, r, err)
				return
			}
			w.WriteHeader(http.StatusCreated)
			io.WriteString(w, receipt)
		}))))
		return submitHTTP(mux)
	}
}

func submitHTTP(handler http.Handler) submitFunc {
	return func(body string) string {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/orders/42", strings.NewReader(body))
		r.Header.Set("Idempotency-Key", "8e03978e")
		handler.ServeHTTP(w, r)
		return describeResponse(w.Code, w.Body.String())
	}
}

func describeResponse(status int, body string) string {
	switch status {
	case http.StatusCreated:
		return body
	case http.StatusUnprocessableEntity:
		return mismatch
	default:
		return fmt.Sprint(status, " ", body)
	}
}

func TestSubmissionOf_EveryAdapter(t *testing.T) {
	gin.SetMode(gin.ReleaseMode)
	for name, serve := range adapters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := newDatabase(t, "sqlite").withTables()
			runs := 0
			pay := func(ctx context.Context) (string, error) {
				s := sqllock.SubmissionOf(ctx)
				if !strings.Contains(s.Key, "8e03978e") || s.Keep != replayKeep {
					t.Errorf("SubmissionOf returned %+v", s)
				}

				tx := db.begin()
				receipt, err := sqllock.Once(ctx, tx.in, s, func() (string, error) {
					runs++
					lease, _ := core.FromContext(ctx)
					return fmt.Sprint("receipt ", runs), sqllock.Fence(ctx, tx.in, lease)
				})
				if err != nil {
					return "", err
				}
				return receipt, tx.commit()
			}

			if got := serve(newLocks(t), pay)("amount=5"); got != "receipt 1" {
				t.Fatalf("the first request got %q", got)
			}

			// New locks stand for a Redis that has lost its data.
			submit := serve(newLocks(t), pay)
			if got := submit("amount=5000"); got != mismatch {
				t.Errorf("another request under the key got %q", got)
			}
			if got := submit("amount=5"); got != "receipt 1" {
				t.Errorf("the retry got %q", got)
			}
		})
	}
}
