package rpc

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

// NewMux is the gateway of docs/rpc.md.
func NewMux() *runtime.ServeMux {
	headers := runtime.WithIncomingHeaderMatcher(func(name string) (string, bool) {
		if strings.EqualFold(name, "Idempotency-Key") {
			return name, true
		}
		return runtime.DefaultHeaderMatcher(name)
	})
	trailers := runtime.WithOutgoingTrailerMatcher(func(name string) (string, bool) {
		return runtime.MetadataTrailerPrefix + name, !strings.HasSuffix(name, "-bin")
	})
	return runtime.NewServeMux(headers, trailers)
}

func TestGateway_RecipeIsDocumented(t *testing.T) { wantDocumented(t, "gateway_test.go", "NewMux") }

// serveGateway serves POST /orders/{order}/pay as generated gateway code does, and returns the address.
// The options replace settings of [NewMux].
func serveGateway(t *testing.T, grpcAddr string, opts ...runtime.ServeMuxOption) string {
	stub := dial(t, grpcAddr)

	mux := NewMux()
	for _, apply := range opts {
		apply(mux)
	}
	err := mux.HandlePath(http.MethodPost, "/orders/{order}/pay", func(w http.ResponseWriter, r *http.Request, params map[string]string) {
		_, marshaler := runtime.MarshalerForRequest(mux, r)
		ctx, err := runtime.AnnotateContext(r.Context(), mux, r, unaryMethod)
		if err != nil {
			runtime.HTTPError(r.Context(), mux, marshaler, w, r, err)
			return
		}

		var md runtime.ServerMetadata
		resp, err := stub.UnaryCall(ctx, &pb.SimpleRequest{Payload: payload(params["order"])}, grpc.Header(&md.HeaderMD), grpc.Trailer(&md.TrailerMD))
		ctx = runtime.NewServerMetadataContext(ctx, md)
		if err != nil {
			runtime.HTTPError(ctx, mux, marshaler, w, r, err)
			return
		}

		// The gateway drops binary trailers, so the handler's is passed on as text.
		for _, value := range md.TrailerMD["x-sum-bin"] {
			md.TrailerMD.Append("x-sum", connect.EncodeBinaryHeader([]byte(value)))
		}
		runtime.ForwardResponseMessage(ctx, mux, marshaler, w, r, resp)
	})
	if err != nil {
		t.Fatal(err)
	}
	return serveHTTP(t, mux)
}

// post sends a request with an Idempotency-Key, and returns the response and its body.
func post(ctx context.Context, httpClient *http.Client, url string) (*http.Response, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set("Idempotency-Key", "8e03")
	req.Header.Set("TE", "trailers")
	if deadline, ok := ctx.Deadline(); ok {
		req.Header.Set("Grpc-Timeout", fmt.Sprintf("%dm", max(1, time.Until(deadline).Milliseconds())))
	}

	resp, err := httpClient.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp, body, err
}

func gatewayClient(t *testing.T, addr string) client {
	httpClient := newHTTPClient(t, false)
	return client{unary: func(ctx context.Context, order string) result {
		resp, body, err := post(ctx, httpClient, "http://"+addr+"/orders/"+order+"/pay")
		if err != nil {
			return grpcResult("", err, nil, nil)
		}

		var message pb.SimpleResponse
		var failure spb.Status
		if resp.StatusCode == http.StatusOK {
			err = protojson.Unmarshal(body, &message)
		} else if err = protojson.Unmarshal(body, &failure); err == nil {
			err = status.ErrorProto(&failure)
		}

		header := metadata.MD{}
		for name, values := range resp.Header {
			header.Set(strings.TrimPrefix(name, runtime.MetadataHeaderPrefix), values...)
		}
		sum, _ := connect.DecodeBinaryHeader(resp.Trailer.Get(runtime.MetadataTrailerPrefix + "x-sum"))
		return grpcResult(string(message.GetPayload().GetBody()), err, header, metadata.Pairs("x-sum-bin", string(sum)))
	}}
}

// A separate gateway needs a header matcher and the message types of the error details.
func TestGateway_Configuration(t *testing.T) {
	t.Parallel()
	withoutMatcher := runtime.WithIncomingHeaderMatcher(runtime.DefaultHeaderMatcher)
	// This test links errdetails, so an empty registry stands in for a program that does not.
	withoutErrdetails := runtime.WithMarshalerOption(runtime.MIMEWildcard,
		&runtime.JSONPb{MarshalOptions: protojson.MarshalOptions{Resolver: new(protoregistry.Types)}})

	for name, c := range map[string]struct {
		opts         []runtime.ServeMuxOption
		first, retry int
	}{
		"complete":           {nil, http.StatusOK, http.StatusConflict},
		"without matcher":    {[]runtime.ServeMuxOption{withoutMatcher}, http.StatusBadRequest, http.StatusBadRequest},
		"without errdetails": {[]runtime.ServeMuxOption{withoutErrdetails}, http.StatusOK, http.StatusInternalServerError},
	} {
		t.Run(name, func(t *testing.T) {
			lock := grpclock.UnaryServerInterceptor(grpclock.Metadata("idempotency-key"),
				grpclock.WithLocker(locktest.New(t)), grpclock.WithCooldown(time.Hour))
			addr := serveGateway(t, serveGRPC(t, newGRPCServer(lockConfig{}, pay, grpc.UnaryInterceptor(lock))), c.opts...)

			httpClient := newHTTPClient(t, false)
			for _, want := range []int{c.first, c.retry} {
				resp, body, err := post(t.Context(), httpClient, "http://"+addr+"/orders/42/pay")
				if err != nil || resp.StatusCode != want {
					t.Fatalf("got %v, %s, %v; want status %d", resp, body, err, want)
				}
			}
		})
	}
}

// A client that sends "TE: trailers" can read a rejection, and gets its text trailer.
func TestGateway_TrailersOfARejection(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	lease, err := locks.Acquire(t.Context(), "order:42")
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(t.Context())
	addr := serveGateway(t, serveGRPC(t, newGRPCServer(lockConfig{locker: locks}, pay)))

	resp, body, err := post(t.Context(), newHTTPClient(t, false), "http://"+addr+"/orders/42/pay")
	if err != nil {
		t.Fatalf("the client cannot read the rejection: %v", err)
	}
	if resp.StatusCode != http.StatusConflict || !strings.Contains(string(body), grpclock.ReasonBusy) {
		t.Errorf("got %d %s, want 409 with %s", resp.StatusCode, body, grpclock.ReasonBusy)
	}
	if resp.Trailer.Get(runtime.MetadataTrailerPrefix+"grpc-retry-pushback-ms") == "" {
		t.Errorf("got the trailers %q, want the pushback among them", resp.Trailer)
	}
}
