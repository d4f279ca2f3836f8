package grpclock_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

func TestCooldown_Stream(t *testing.T) {
	locks := locktest.New(t)
	var handlerErr error
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error { return errors.Join(receive(ss), handlerErr) }},
		byOrder, grpclock.WithLocker(locks), grpclock.WithCooldown(time.Hour))
	handlerErr = errors.New("no")
	for range 2 {
		wantStatus(t, waitForEnd(s.openFollow(context.Background(), order("42"))), codes.Unknown, "")
	}
	handlerErr = nil
	if err := waitForEnd(s.openFollow(context.Background(), order("42"))); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, waitForEnd(s.openFollow(context.Background(), order("42"))), codes.AlreadyExists, grpclock.ReasonCompleted)
	if err := s.call(context.Background(), methodPay, order("42")); err != nil {
		t.Errorf("another method: %v", err)
	}
}
