package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/examples/internal/demo/rpc"
)

const methodPay = "/shop.Orders/Pay"

// A server is one framework's server on loopback, together with its client.
type server struct {
	name string

	// pay sends a payment, and returns its HTTP status or gRPC code.
	pay        func(ctx context.Context, authorization, order string) string
	paid, busy string // two of those results

	stop func()
}

// startServers serves s with gin, echo and gRPC. stop waits for the requests in flight.
func startServers(s service) (servers []server, stop func(), err error) {
	stop = func() {
		for _, started := range servers {
			started.stop()
		}
	}

	for _, start := range []func(net.Listener) (server, error){
		func(l net.Listener) (server, error) { return startHTTP("gin", s.newGinServer(), l), nil },
		func(l net.Listener) (server, error) { return startHTTP("echo", s.newEchoServer(), l), nil },
		func(l net.Listener) (server, error) { return startGRPC(s, l) },
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			stop()
			return nil, nil, err
		}
		started, err := start(listener)
		if err != nil {
			stop()
			return nil, nil, errors.Join(err, listener.Close())
		}
		servers = append(servers, started)
	}
	return servers, stop, nil
}

func startHTTP(name string, httpServer *http.Server, listener net.Listener) server {
	go func() { _ = httpServer.Serve(listener) }() // returns when the server stops

	pay := func(ctx context.Context, authorization, order string) string {
		url := "http://" + listener.Addr().String() + "/orders/" + order + "/pay"
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
		if err != nil {
			return err.Error()
		}
		request.Header.Set("Authorization", authorization)

		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		return strconv.Itoa(response.StatusCode)
	}
	stop := func() {
		ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
		defer cancel()
		_ = httpServer.Shutdown(ctx) // closing the engine ends a request that is still running
	}
	return server{name: name, pay: pay, paid: "200", busy: "409", stop: stop}
}

func startGRPC(s service, listener net.Listener) (server, error) {
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return server{}, err
	}

	grpcServer := s.newGRPCServer()
	rpc.Register(grpcServer, methodPay, func(ctx context.Context, order string) (string, error) {
		reply, err := s.Pay(ctx, &payRequest{Value: order})
		return reply.GetValue(), err
	})
	go func() { _ = grpcServer.Serve(listener) }() // returns when the server stops

	pay := func(ctx context.Context, authorization, order string) string {
		_, err := rpc.Call(metadata.AppendToOutgoingContext(ctx, "authorization", authorization), conn, methodPay, order)
		return code.Code(status.Convert(err).Proto().GetCode()).String()
	}
	stop := func() {
		_ = conn.Close()
		grpcServer.GracefulStop()
	}
	return server{name: "gRPC", pay: pay, paid: "OK", busy: "ABORTED", stop: stop}, nil
}
