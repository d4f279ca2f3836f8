package rpc

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// result is what a client receives.
type result struct {
	code            codes.Code
	message, reason string
	text            string // the messages, concatenated
	receipt         string // the header x-receipt, or for an error also the trailer of that name
	sum             string // the trailer x-sum-bin, decoded
	replayed        bool
	hasRetryInfo    bool
	hasPushback     bool
}

func (r result) asReplay() result {
	r.replayed = true
	return r
}

func (r *result) addDetail(detail any) {
	switch detail := detail.(type) {
	case *errdetails.ErrorInfo:
		r.reason = detail.Reason
	case *errdetails.RetryInfo:
		r.hasRetryInfo = true
	}
}

// client calls the methods of a server for an order. stream is nil if the client has no streams.
type client struct {
	unary, stream func(ctx context.Context, order string) result
}

func dial(t *testing.T, addr string, opts ...grpc.DialOption) pb.TestServiceClient {
	t.Helper()
	conn, err := grpc.NewClient(addr, append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return pb.NewTestServiceClient(conn)
}

func grpcClient(t *testing.T, addr string, opts ...grpc.DialOption) client {
	stub := dial(t, addr, opts...)
	return client{
		unary: func(ctx context.Context, order string) result {
			var header, trailer metadata.MD
			resp, err := stub.UnaryCall(ctx, &pb.SimpleRequest{Payload: payload(order)}, grpc.Header(&header), grpc.Trailer(&trailer))
			return grpcResult(string(resp.GetPayload().GetBody()), err, header, trailer)
		},
		stream: func(ctx context.Context, order string) result {
			stream, err := stub.StreamingOutputCall(ctx, &pb.StreamingOutputCallRequest{Payload: payload(order)})
			var text string
			for err == nil {
				var resp *pb.StreamingOutputCallResponse
				resp, err = stream.Recv()
				text += string(resp.GetPayload().GetBody())
			}
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return grpcResult(text, err, nil, nil)
		},
	}
}

func grpcResult(text string, err error, header, trailer metadata.MD) result {
	if err != nil {
		header = metadata.Join(header, trailer)
	}

	st := status.Convert(err)
	r := result{code: st.Code(), message: st.Message(), text: text, replayed: len(header["idempotency-replayed"]) > 0,
		receipt: strings.Join(header["x-receipt"], ","), sum: strings.Join(trailer["x-sum-bin"], ",")}
	r.hasPushback = len(trailer["grpc-retry-pushback-ms"]) > 0
	for _, detail := range st.Details() {
		r.addDetail(detail)
	}
	return r
}

func newHTTPClient(t *testing.T, useHTTP2 bool) *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!useHTTP2)
	transport.Protocols.SetUnencryptedHTTP2(useHTTP2)
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// connectClient speaks gRPC over HTTP/2, and the other protocols over HTTP/1.1.
func connectClient(t *testing.T, addr, protocol string, opts ...connect.ClientOption) client {
	switch protocol {
	case connect.ProtocolGRPC:
		opts = append(opts, connect.WithGRPC())
	case connect.ProtocolGRPCWeb:
		opts = append(opts, connect.WithGRPCWeb())
	}
	httpClient := newHTTPClient(t, protocol == connect.ProtocolGRPC)
	unary := connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](httpClient, "http://"+addr+unaryMethod, opts...)
	streaming := connect.NewClient[pb.StreamingOutputCallRequest, pb.StreamingOutputCallResponse](httpClient, "http://"+addr+streamMethod, opts...)

	return client{
		unary: func(ctx context.Context, order string) result {
			resp, err := unary.CallUnary(ctx, connect.NewRequest(&pb.SimpleRequest{Payload: payload(order)}))
			if err != nil {
				return connectResult("", err, nil, nil)
			}
			return connectResult(string(resp.Msg.GetPayload().GetBody()), nil, resp.Header(), resp.Trailer())
		},
		stream: func(ctx context.Context, order string) result {
			stream, err := streaming.CallServerStream(ctx, connect.NewRequest(&pb.StreamingOutputCallRequest{Payload: payload(order)}))
			if err != nil {
				return connectResult("", err, nil, nil)
			}
			defer stream.Close()

			var text string
			for stream.Receive() {
				text += string(stream.Msg().GetPayload().GetBody())
			}
			return connectResult(text, stream.Err(), nil, nil)
		},
	}
}

func connectResult(text string, err error, header, trailer http.Header) result {
	r := result{text: text}
	if connectErr := new(connect.Error); errors.As(err, &connectErr) {
		r.code, r.message = codes.Code(connectErr.Code()), connectErr.Message()
		header, trailer = connectErr.Meta(), connectErr.Meta()
		for _, detail := range connectErr.Details() {
			value, _ := detail.Value()
			r.addDetail(value)
		}
	}

	sum, _ := connect.DecodeBinaryHeader(trailer.Get("X-Sum-Bin"))
	r.sum, r.receipt = string(sum), strings.Join(header["X-Receipt"], ",")
	r.replayed = header.Get("Idempotency-Replayed") == "true"
	r.hasPushback = trailer.Get("Grpc-Retry-Pushback-Ms") != ""
	return r
}
