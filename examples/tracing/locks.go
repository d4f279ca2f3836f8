package main

import (
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/otellock"
	"github.com/redis/go-redis/extra/redisotel/v9"
	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/trace"
)

// openLocks returns the engine of one service, and a function that closes it. Its locks and their
// Redis commands have spans.
func openLocks(redisAddr string, tp trace.TracerProvider) (*core.Locks, func(), error) {
	// Before go-redis 9.24, hooks see the commands of locks only with the last two options.
	rdb := redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1, ContextTimeoutEnabled: true, MaxRetries: -1})
	err := redisotel.InstrumentTracing(rdb, redisotel.WithTracerProvider(tp), redisotel.WithCallerEnabled(false),
		redisotel.WithDBStatement(false)) // a statement shows the key
	if err != nil {
		return nil, nil, err
	}

	tracer := otellock.New(otellock.WithTracerProvider(tp), otellock.WithHolderLink())
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"), core.WithTracer(tracer))
	if err != nil {
		return nil, nil, err
	}
	return locks, func() {
		demo.Close(locks)
		rdb.Close()
	}, nil
}
