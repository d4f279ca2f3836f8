package shop

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The service shop.Orders stands for generated code. Pay takes a request with the field order.id and
// calls work, AddItems takes a stream of such requests, and List takes an empty one.

var orderRequestType = sync.OnceValue(func() protoreflect.MessageDescriptor {
	var file descriptorpb.FileDescriptorProto
	err := prototext.Unmarshal([]byte(`name: "shop.proto" package: "shop" syntax: "proto3"
		message_type { name: "Request" field { name: "order" number: 1 type: TYPE_MESSAGE type_name: ".shop.Order" } }
		message_type { name: "Order" field { name: "id" number: 1 type: TYPE_STRING } }`), &file)
	if err != nil {
		panic(err)
	}
	described, err := protodesc.NewFile(&file, nil)
	if err != nil {
		panic(err)
	}
	return described.Messages().ByName("Request")
})

func orderRequest(id string) *dynamicpb.Message {
	req := dynamicpb.NewMessage(orderRequestType())
	order := req.Mutable(orderRequestType().Fields().ByName("order")).Message()
	order.Set(order.Descriptor().Fields().ByName("id"), protoreflect.ValueOfString(id))
	return req
}

func unaryMethod(name string, newRequest func() any, handler grpc.UnaryHandler) grpc.MethodDesc {
	return grpc.MethodDesc{MethodName: name,
		Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			req := newRequest()
			if err := decode(req); err != nil {
				return nil, err
			}
			return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/" + name}, handler)
		}}
}

var ordersService = grpc.ServiceDesc{
	ServiceName: "shop.Orders",
	Methods: []grpc.MethodDesc{
		unaryMethod("Pay", func() any { return orderRequest("") }, func(ctx context.Context, _ any) (any, error) {
			return wrapperspb.String("paid"), work(ctx)
		}),
		unaryMethod("List", func() any { return new(emptypb.Empty) }, func(context.Context, any) (any, error) {
			return new(emptypb.Empty), nil
		}),
	},
	Streams: []grpc.StreamDesc{{StreamName: "AddItems", ClientStreams: true, Handler: func(_ any, stream grpc.ServerStream) error {
		for {
			if err := stream.RecvMsg(orderRequest("")); errors.Is(err, io.EOF) {
				return stream.SendMsg(new(emptypb.Empty))
			} else if err != nil {
				return err
			}
		}
	}}},
}

// listenGRPC serves shop.Orders until the test ends, and returns the address.
func listenGRPC(t *testing.T, server *grpc.Server) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	wantError(t, err, nil)
	server.RegisterService(&ordersService, nil)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// ordersClient calls shop.Orders as the user ada.
type ordersClient struct {
	t    *testing.T
	conn *grpc.ClientConn
}

func serveGRPC(t *testing.T, server *grpc.Server) ordersClient {
	t.Helper()
	conn, err := grpc.NewClient(listenGRPC(t, server), grpc.WithTransportCredentials(insecure.NewCredentials()))
	wantError(t, err, nil)
	t.Cleanup(func() { conn.Close() })
	return ordersClient{t, conn}
}

// context returns a context with metadata, which alternates names and values.
func (c ordersClient) context(pairs ...string) context.Context {
	md := metadata.Pairs("user", "ada")
	for i := 0; i < len(pairs); i += 2 {
		md.Set(pairs[i], pairs[i+1])
	}
	return metadata.NewOutgoingContext(c.t.Context(), md)
}

func (c ordersClient) pay(order string, pairs ...string) codes.Code {
	return status.Code(c.conn.Invoke(c.context(pairs...), "/shop.Orders/Pay", orderRequest(order), new(wrapperspb.StringValue)))
}

func (c ordersClient) list() codes.Code {
	return status.Code(c.conn.Invoke(c.context(), "/shop.Orders/List", new(emptypb.Empty), new(emptypb.Empty)))
}

// addItem opens a stream and sends one message. The stream stays open until finish is called.
func (c ordersClient) addItem(order string) (finish func() codes.Code) {
	stream, err := c.conn.NewStream(c.context(), &ordersService.Streams[0], "/shop.Orders/AddItems")
	wantError(c.t, err, nil)
	wantError(c.t, stream.SendMsg(orderRequest(order)), nil)
	return func() codes.Code {
		wantError(c.t, stream.CloseSend(), nil)
		return status.Code(stream.RecvMsg(new(emptypb.Empty)))
	}
}

type grpcUserKey struct{}

func grpcAuth(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	users := metadata.ValueFromIncomingContext(ctx, "user")
	if len(users) != 1 || users[0] == "" {
		return nil, status.Error(codes.Unauthenticated, "no user")
	}
	return next(context.WithValue(ctx, grpcUserKey{}, users[0]), req)
}

var connectAuth = connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if req.Header().Get("User") == "" {
			return nil, connect.NewError(connect.CodeUnauthenticated, errors.New("no user"))
		}
		return next(ctx, req)
	}
})

// connectPackage stands for the generated package shopconnect.
type connectPackage struct{}

func (connectPackage) NewOrdersHandler(_ struct{}, opts ...connect.HandlerOption) (string, http.Handler) {
	mux := http.NewServeMux()
	initialize := connect.WithRequestInitializer(func(_ connect.Spec, req any) error {
		*req.(*dynamicpb.Message) = *orderRequest("")
		return nil
	})
	mux.Handle("/shop.Orders/Pay", connect.NewUnaryHandlerSimple("/shop.Orders/Pay",
		func(ctx context.Context, _ *dynamicpb.Message) (*wrapperspb.StringValue, error) {
			return wrapperspb.String("paid"), work(ctx)
		}, initialize, connect.WithHandlerOptions(opts...)))
	mux.Handle("/shop.Orders/List", connect.NewUnaryHandlerSimple("/shop.Orders/List",
		func(_ context.Context, req *emptypb.Empty) (*emptypb.Empty, error) { return req, nil }, opts...))
	return "/shop.Orders/", mux
}
