package main

import (
	"context"
	"fmt"
	"log"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/httplock"
)

func init() {
	extensions = append(extensions, func(p *peer) {
		p.handle("once", p.once)
		p.serveHTTPRoutes()

		grpcAddr := p.serveGRPC()
		p.handle("grpc-address", func(context.Context, request) (response, error) {
			return response{Value: grpcAddr}, nil
		})
	})
}

type receipt struct {
	Text  string
	Cents int64
}

func (p *peer) once(ctx context.Context, req request) (response, error) {
	result, err := core.Once(ctx, p.locks, req.Key, keep, func(context.Context) (receipt, error) {
		return receipt{Text: req.Value, Cents: 1<<62 + 1}, nil
	}, core.WithWait(req.Wait))
	return response{Value: fmt.Sprint(result.Text, " ", result.Cents)}, err
}

// serveHTTPRoutes adds a route for each kind of key. The responses name the peer that made them.
func (p *peer) serveHTTPRoutes() {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header()["X-Made-By"] = []string{p.name, "second value"}
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, "{\"by\":%q}\r\n\r\n", p.name)
	})
	locker, replay := httplock.WithLocker(p.locks), httplock.WithReplay(keep)

	for pattern, lock := range map[string]func(http.Handler) http.Handler{
		"POST /header":           httplock.By(httplock.Header("Idempotency-Key"), locker, replay),
		"POST /param/{order}":    httplock.By(httplock.Param("order"), locker, replay),
		"POST /route/{order}":    httplock.By(httplock.Param("order"), locker, replay, httplock.WithPerRoute()),
		"POST /json":             httplock.By(httplock.JSON("order.id"), locker, replay),
		"POST /form":             httplock.By(httplock.Form("order"), locker, replay),
		"POST /body":             httplock.By(httplock.BodyHash(), locker, replay),
		"POST /join":             httplock.By(httplock.Join(httplock.Query("user"), httplock.Query("order")), locker, replay),
		"POST /cooldown/{order}": httplock.ByParam("order", locker, httplock.WithCooldown(keep)),
	} {
		p.mux.Handle(pattern, lock(handler))
	}
}

// serveGRPC serves /shop.Shop/Pay, which returns the name of the peer, and returns its address.
func (p *peer) serveGRPC() string {
	pay := func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		var order wrapperspb.StringValue
		if err := decode(&order); err != nil {
			return nil, err
		}
		return intercept(ctx, &order, &grpc.UnaryServerInfo{FullMethod: "/shop.Shop/Pay"}, func(context.Context, any) (any, error) {
			return wrapperspb.String(p.name), nil
		})
	}

	lock := grpclock.UnaryServerInterceptor(grpclock.Field("value"), grpclock.WithLocker(p.locks), grpclock.WithReplay(keep))
	server := grpc.NewServer(grpc.UnaryInterceptor(lock))
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "shop.Shop", Methods: []grpc.MethodDesc{{MethodName: "Pay", Handler: pay}}}, nil)

	listener := listen()
	go func() { log.Fatal(server.Serve(listener)) }()
	return listener.Addr().String()
}
