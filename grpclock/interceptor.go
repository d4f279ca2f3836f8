package grpclock

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/internal/admit"
)

// UnaryServerInterceptor locks each call by its key while the handler runs. It panics when key is nil or an option is
// out of range.
func UnaryServerInterceptor(key KeyFunc, opts ...Option) grpc.UnaryServerInterceptor {
	d := newDoor(opts)
	d.key = sourceOf("UnaryServerInterceptor", key)
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
		method := fullName(info.FullMethod)
		ctx = d.owners.receive(ctx, method)
		if !d.guards(method) {
			return handler(ctx, req)
		}
		admission, rejection := d.enter(ctx, method, req)
		switch {
		case rejection != nil:
			return answer(ctx, rejection)
		case admission == nil:
			return handler(ctx, req)
		}
		success, kept := false, []byte(nil) // a panic leaves it so
		defer func() { admission.Leave(success, kept) }()
		under := admission.Context()
		if d.guard.Replay > 0 {
			under = detached{under, ctx}
		}
		resp, err = handler(under, req)
		if isRefusal(err) {
			return resp, err
		}
		if lost := admission.Lost(cancelled(err)); lost != nil {
			return answer(ctx, lost)
		}
		if success = d.succeeded(ctx, resp, err); success && d.guard.Replay > 0 {
			kept = keep(resp, err, d.maxReplay)
		}
		return resp, err
	}
}

// StreamServerInterceptor locks each stream by its key: before the handler runs when the key is in the metadata, else
// with the first message that the handler receives; see "Streams" above. It panics when key is nil or an option is out
// of range.
func StreamServerInterceptor(key KeyFunc, opts ...Option) grpc.StreamServerInterceptor {
	d := newDoor(opts)
	d.key = sourceOf("StreamServerInterceptor", key)
	if d.guard.Replay > 0 { // a stream cannot be given again
		d.guard.Cooldown, d.guard.Replay = d.guard.Replay, 0
	}
	return func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		method := fullName(info.FullMethod)
		if !d.guards(method) {
			return handler(srv, d.owners.receiveStream(ss, method))
		}
		s := newLockedStream(d, ss, method)
		defer s.leave()
		if len(s.parts) == 0 {
			if err := s.enter(nil); err != nil {
				return err
			}
		}
		return s.answer(handler(srv, s))
	}
}

// fullName is the one name of a method. grpc-go before 1.79.3 also serves streams that a client asks for without the first slash.
func fullName(method string) string {
	if strings.HasPrefix(method, "/") {
		return method
	}
	return "/" + method
}

// door is what the interceptors share.
type door struct {
	guard     admit.Guard
	maxReplay int
	key       source
	methods   map[string]bool                                     // nil: all
	success   func(ctx context.Context, resp any, err error) bool // nil: OK
	owners    owners
}

func newDoor(opts []Option) *door {
	d := &door{maxReplay: 64 << 10}
	for _, o := range opts {
		if o != nil {
			o(d)
		}
	}
	return d
}

func (d *door) guards(method string) bool {
	if d.methods == nil {
		return !infrastructure(method)
	}
	return d.methods[method]
}

// enter takes the call's key. Neither an Admission nor a Rejection: the call passes unlocked.
func (d *door) enter(ctx context.Context, method string, req any) (*admit.Admission, *admit.Rejection) {
	key, _, err := d.key.read(ctx, method, req)
	switch {
	case errors.Is(err, errUnlocked):
		return nil, nil
	case err != nil:
		return nil, d.guard.RefuseKey(ctx, err)
	}
	request := admit.Request{Key: key, Operation: method}
	if d.guard.Replay > 0 {
		if request.Fingerprint, err = fingerprint(method, req); err != nil {
			return nil, d.guard.RefuseKey(ctx, err)
		}
	}
	return d.guard.Enter(ctx, request)
}

// infrastructure tells whether method is one of gRPC's own services, which a server-wide interceptor meets too. Strangers may call
// them.
func infrastructure(method string) bool {
	return strings.HasPrefix(method, "/grpc.health.") ||
		strings.HasPrefix(method, "/grpc.reflection.") ||
		strings.HasPrefix(method, "/grpc.channelz.")
}

// succeeded tells whether the answer is one that must not be worked for again.
func (d *door) succeeded(ctx context.Context, resp any, err error) bool {
	if d.success == nil {
		return err == nil
	}
	return d.success(ctx, resp, err)
}

// cancelled makes a context's error of a status: the handler returns what another server told it, or has turned its own
// context's error into one.
func cancelled(err error) error {
	if status.Code(err) == codes.Canceled && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("%w: %w", context.Canceled, err)
	}
	return err
}

// answer is what a unary call gets whose handler does not answer.
func answer(ctx context.Context, v *admit.Rejection) (resp any, err error) {
	if resp, err, ok := replay(ctx, v.Stored); ok {
		return resp, err
	}
	return nil, refuse(ctx, v, unaryTrailer(ctx))
}

// unaryTrailer sets a trailer as far as there is a transport that carries it.
func unaryTrailer(ctx context.Context) func(metadata.MD) {
	return func(md metadata.MD) { _ = grpc.SetTrailer(ctx, md) }
}
