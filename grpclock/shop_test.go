package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	channelz "google.golang.org/grpc/channelz/service"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

const waitTimeout = 20 * time.Second

// waitForLock keeps a retry from finding the key busy. On a loaded machine a response may be sent
// before its stored copy is written.
var waitForLock = grpclock.WithAcquire(core.WithWait(waitTimeout))

// syntaxes are the ways to write the shop's .proto file.
var syntaxes = []string{"proto2", "proto3", "editions"}

// shopFile returns the .proto file of the shop. In proto2 all fields of Order have presence. In the
// other syntaxes only serial has.
func shopFile(syntax string) protoreflect.FileDescriptor {
	field := func(name string, number int32, kind descriptorpb.FieldDescriptorProto_Type, changes ...func(*descriptorpb.FieldDescriptorProto)) *descriptorpb.FieldDescriptorProto {
		f := &descriptorpb.FieldDescriptorProto{Name: &name, Number: &number, Type: &kind,
			Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()}
		for _, change := range changes {
			change(f)
		}
		return f
	}
	ofType := func(name string) func(*descriptorpb.FieldDescriptorProto) {
		return func(f *descriptorpb.FieldDescriptorProto) { f.TypeName = proto.String(".shop." + name) }
	}
	repeated := func(f *descriptorpb.FieldDescriptorProto) {
		f.Label = descriptorpb.FieldDescriptorProto_LABEL_REPEATED.Enum()
	}
	inOneof := func(f *descriptorpb.FieldDescriptorProto) { f.OneofIndex = proto.Int32(0) }
	withPresence := func(f *descriptorpb.FieldDescriptorProto) {
		switch syntax {
		case "proto3":
			f.Proto3Optional, f.OneofIndex = proto.Bool(true), proto.Int32(0)
		case "editions":
			f.Options = &descriptorpb.FieldOptions{Features: &descriptorpb.FeatureSet{
				FieldPresence: descriptorpb.FeatureSet_EXPLICIT.Enum()}}
		}
	}
	const (
		text    = descriptorpb.FieldDescriptorProto_TYPE_STRING
		message = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE
	)
	order := &descriptorpb.DescriptorProto{Name: proto.String("Order"), Field: []*descriptorpb.FieldDescriptorProto{
		field("id", 1, text),
		field("number", 2, descriptorpb.FieldDescriptorProto_TYPE_INT64),
		field("serial", 3, descriptorpb.FieldDescriptorProto_TYPE_SINT32, withPresence),
		field("token", 4, descriptorpb.FieldDescriptorProto_TYPE_BYTES),
		field("express", 5, descriptorpb.FieldDescriptorProto_TYPE_BOOL),
		field("kind", 6, descriptorpb.FieldDescriptorProto_TYPE_ENUM, ofType("Kind")),
		field("big", 7, descriptorpb.FieldDescriptorProto_TYPE_UINT64),
		field("fixed", 8, descriptorpb.FieldDescriptorProto_TYPE_FIXED32),
		field("weight", 9, descriptorpb.FieldDescriptorProto_TYPE_DOUBLE),
	}}
	if syntax == "proto3" {
		order.OneofDecl = []*descriptorpb.OneofDescriptorProto{{Name: proto.String("_serial")}}
	}
	request := &descriptorpb.DescriptorProto{Name: proto.String("PayRequest"),
		Field: []*descriptorpb.FieldDescriptorProto{
			field("order", 1, message, ofType("Order")),
			field("account", 2, descriptorpb.FieldDescriptorProto_TYPE_INT64, inOneof),
			field("card", 3, text, inOneof),
			field("tags", 4, text, repeated),
			field("orders", 5, message, ofType("Order"), repeated),
		},
		OneofDecl: []*descriptorpb.OneofDescriptorProto{{Name: proto.String("payer")}},
	}
	file := &descriptorpb.FileDescriptorProto{
		Name: proto.String("shop.proto"), Package: proto.String("shop"), Syntax: proto.String(syntax),
		EnumType: []*descriptorpb.EnumDescriptorProto{{Name: proto.String("Kind"), Value: []*descriptorpb.EnumValueDescriptorProto{
			{Name: proto.String("UNKNOWN"), Number: proto.Int32(0)}, {Name: proto.String("GIFT"), Number: proto.Int32(1)}}}},
		MessageType: []*descriptorpb.DescriptorProto{order, request},
	}
	if syntax == "editions" {
		file.Edition = descriptorpb.Edition_EDITION_2023.Enum()
		file.Options = &descriptorpb.FileOptions{Features: &descriptorpb.FeatureSet{
			FieldPresence: descriptorpb.FeatureSet_IMPLICIT.Enum()}}
	}
	d, err := protodesc.NewFile(file, nil)
	if err != nil {
		panic(err)
	}
	return d
}

// payRequest parses a request from JSON.
func payRequest(t testing.TB, file protoreflect.FileDescriptor, json string) *dynamicpb.Message {
	t.Helper()
	m := dynamicpb.NewMessage(file.Messages().ByName("PayRequest"))
	if err := protojson.Unmarshal([]byte(json), m); err != nil {
		t.Fatal(err)
	}
	return m
}

var shopProto = shopFile("proto3")

const (
	methodPay    = "/shop.Orders/Pay"
	methodCancel = "/shop.Orders/Cancel"

	methodFollow   = "/shop.Orders/Follow" // streams both ways
	methodUnfollow = "/shop.Orders/Unfollow"
)

// shop is a server on a loopback port, with a connection to it.
type shop struct {
	t    testing.TB
	conn *grpc.ClientConn
}

// handlers implement the methods of the shop. A nil handler succeeds.
type handlers struct {
	unary  func(ctx context.Context, req *dynamicpb.Message) error
	reply  func() string // the text of a unary response
	stream func(ss grpc.ServerStream) error
}

// startShop starts a shop with both interceptors.
func startShop(t testing.TB, h handlers, key grpclock.KeyFunc, opts ...grpclock.Option) *shop {
	t.Helper()
	return startServer(t, h, []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(key, opts...)),
		grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(key, opts...)),
	})
}

func startServer(t testing.TB, h handlers, server []grpc.ServerOption, client ...grpc.DialOption) *shop {
	t.Helper()
	return startServices(t, server, func(r grpc.ServiceRegistrar) { r.RegisterService(shopService(h), nil) }, client...)
}

// startServices serves what register registers, and gRPC's own services.
func startServices(t testing.TB, server []grpc.ServerOption, register func(grpc.ServiceRegistrar), client ...grpc.DialOption) *shop {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, listener, server, register, client...)
}

// startServerInBubble is startServer for a test on a fake clock.
func startServerInBubble(t testing.TB, h handlers, server []grpc.ServerOption, client ...grpc.DialOption) *shop {
	t.Helper()
	pipes := adaptertest.NewPipeListener()
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return pipes.DialContext(ctx, "tcp", addr) })
	return serveOn(t, pipes, server, func(r grpc.ServiceRegistrar) { r.RegisterService(shopService(h), nil) }, append(client, dial)...)
}

func serveOn(t testing.TB, listener net.Listener, server []grpc.ServerOption, register func(grpc.ServiceRegistrar), client ...grpc.DialOption) *shop {
	t.Helper()
	srv := grpc.NewServer(server...)
	register(srv)
	healthpb.RegisterHealthServer(srv, health.NewServer())
	reflection.Register(srv)
	channelz.RegisterChannelzServiceToServer(srv)
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = srv.Serve(listener)
	}()
	client = append(client, grpc.WithTransportCredentials(insecure.NewCredentials()))
	conn, err := grpc.NewClient(listener.Addr().String(), client...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		srv.Stop()
		<-served
	})
	return &shop{t, conn}
}

func shopService(h handlers) *grpc.ServiceDesc {
	unary := func(name string) grpc.MethodDesc {
		handle := func(ctx context.Context, req any) (any, error) {
			if h.unary == nil {
				return &emptypb.Empty{}, nil
			}
			if err := h.unary(ctx, req.(*dynamicpb.Message)); err != nil || h.reply == nil {
				return &emptypb.Empty{}, err
			}
			return wrapperspb.String(h.reply()), nil
		}
		return grpc.MethodDesc{MethodName: name, Handler: func(_ any, ctx context.Context, dec func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			req := dynamicpb.NewMessage(shopProto.Messages().ByName("PayRequest"))
			if err := dec(req); err != nil {
				return nil, err
			}
			if intercept == nil {
				return handle(ctx, req)
			}
			return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/" + name}, handle)
		}}
	}
	stream := func(name string) grpc.StreamDesc {
		return grpc.StreamDesc{StreamName: name, ServerStreams: true, ClientStreams: true,
			Handler: func(_ any, ss grpc.ServerStream) error {
				if h.stream == nil {
					return nil
				}
				return h.stream(ss)
			}}
	}
	return &grpc.ServiceDesc{ServiceName: "shop.Orders", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{unary("Pay"), unary("Cancel")},
		Streams: []grpc.StreamDesc{stream("Follow"), stream("Unfollow")},
	}
}

// call calls a unary method and returns its error.
func (s *shop) call(ctx context.Context, method, json string, opts ...grpc.CallOption) error {
	s.t.Helper()
	return s.conn.Invoke(ctx, method, payRequest(s.t, shopProto, json), &emptypb.Empty{}, opts...)
}

// callForText calls a unary method and returns the text of its response, and whether it was replayed.
func (s *shop) callForText(ctx context.Context, method, json string) (text string, replayed bool, err error) {
	s.t.Helper()
	var reply wrapperspb.StringValue
	var header metadata.MD
	err = s.conn.Invoke(ctx, method, payRequest(s.t, shopProto, json), &reply, grpc.Header(&header))
	return reply.Value, slices.Equal(header["idempotency-replayed"], []string{"true"}), err
}

// openFollow opens a stream and sends the messages. The client's side stays open.
func (s *shop) openFollow(ctx context.Context, messages ...string) grpc.ClientStream {
	s.t.Helper()
	return s.openStream(ctx, methodFollow, messages...)
}

func (s *shop) openStream(ctx context.Context, method string, messages ...string) grpc.ClientStream {
	s.t.Helper()
	cs, err := s.tryOpenStream(ctx, method, messages...)
	if err != nil {
		s.t.Fatal(err)
	}
	return cs
}

// tryOpenStream is openStream for a context that may end at any time.
func (s *shop) tryOpenStream(ctx context.Context, method string, messages ...string) (grpc.ClientStream, error) {
	cs, err := s.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return nil, err
	}

	for _, m := range messages {
		// io.EOF means that the stream has ended. RecvMsg returns its status.
		if err := cs.SendMsg(payRequest(s.t, shopProto, m)); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	return cs, nil
}

// receive receives and discards the next message.
func receive(ss grpc.ServerStream) error {
	return ss.RecvMsg(dynamicpb.NewMessage(shopProto.Messages().ByName("PayRequest")))
}

// waitForEnd reads a stream to its end and returns its status, or nil for OK.
func waitForEnd(cs grpc.ClientStream) error {
	for {
		switch err := cs.RecvMsg(&emptypb.Empty{}); {
		case err == nil:
		case errors.Is(err, io.EOF):
			return nil
		default:
			return err
		}
	}
}

// wantStatus fails unless err has the code and, when reason is not empty, an ErrorInfo with it.
func wantStatus(t testing.TB, err error, code codes.Code, reason string) {
	t.Helper()
	if status.Code(err) != code {
		t.Fatalf("status is %v, want %v (%v)", status.Code(err), code, err)
	}
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.Reason == reason && info.Domain == grpclock.ErrorDomain {
			return
		}
	}
	if reason != "" {
		t.Fatalf("the status is %v, want an ErrorInfo with the reason %s in the domain %s",
			status.Convert(err).Proto(), reason, grpclock.ErrorDomain)
	}
}

// retryInfo returns the delay in the RetryInfo of a status, or -1.
func retryInfo(err error) time.Duration {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.RetryInfo); ok {
			return info.RetryDelay.AsDuration()
		}
	}
	return -1
}

// await returns the next value of c, and fails after waitTimeout.
func await[T any](t testing.TB, c <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(waitTimeout):
		t.Fatalf("%s did not arrive", what)
	}
	return v
}

// withMetadata returns a context that sends the metadata.
func withMetadata(pairs ...string) context.Context {
	return metadata.AppendToOutgoingContext(context.Background(), slices.Clone(pairs)...)
}

func order(id string) string { return fmt.Sprintf(`{"order":{"id":%q}}`, id) }
