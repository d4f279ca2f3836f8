package core_test

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"reflect"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
)

func TestOnce_ReturnsTheSameValueToAll(t *testing.T) {
	locks, runs := newLocks(t, core.Local()), 0
	type report struct {
		Rows    int
		Scratch int `json:"-"`
	}
	for range 3 {
		got, err := core.Once(t.Context(), locks, "k", time.Hour, func(context.Context) (report, error) {
			runs++
			return report{Rows: runs, Scratch: runs}, nil
		})
		if err != nil || got != (report{Rows: 1}) {
			t.Errorf("Once returned %+v, %v, want a report of 1 row", got, err)
		}
	}
}

func TestOnce_RunsAgainAfterFailure(t *testing.T) {
	locks, runs := newLocks(t, core.Local()), 0
	boom := errors.New("boom")
	make := func(context.Context) (int, error) {
		if runs++; runs == 1 {
			return 0, boom
		}
		return runs, nil
	}
	_, err := core.Once(t.Context(), locks, "k", time.Hour, make)
	wantErr(t, err, boom)
	if got, err := core.Once(t.Context(), locks, "k", time.Hour, make); got != 2 || err != nil {
		t.Errorf("Once after a failure returned %v, %v, want 2 from a second run", got, err)
	}
}

// The caller that produced the value gets it with an error. The work still does not run again.
func TestOnce_ValueCannotBeStored(t *testing.T) {
	locks := newLocks(t, core.Local())
	type money struct{ cents int64 }
	for name, value := range map[string]any{
		"not a number":  math.NaN(),
		"large id":      map[string]any{"id": 700000000000000123},
		"hidden amount": money{995},
	} {
		got, err := core.Once(t.Context(), locks, name, time.Hour, func(context.Context) (any, error) { return value, nil })
		if !errors.Is(err, core.ErrResultDropped) || got == nil {
			t.Errorf("%s: Once returned %T, %v, want the value and ErrResultDropped", name, got, err)
		}
		_, err = core.Once(t.Context(), locks, name, time.Hour, func(context.Context) (any, error) {
			t.Errorf("%s: it ran twice", name)
			return 0, nil
		})
		if busy := (*core.NotAcquiredError)(nil); !errors.As(err, &busy) || !busy.Completed {
			t.Errorf("%s: the second call returned %v", name, err)
		}
	}
}

func TestOnce_RefusesTypeBeforeRunning(t *testing.T) {
	wantRefusedType[chan int](t)
	wantRefusedType[struct{ pages int }](t)
	wantRefusedType[*struct{ pages int }](t)
	wantRefusedType[map[string][]struct{ pages int }](t)
	wantRefusedType[struct{ Total struct{ cents int64 } }](t)
	wantRefusedType[map[float64]int](t)
	wantRefusedType[[]map[struct{ Row, Column int }]string](t)
}

func TestOnce_StoredValueHasAnotherType(t *testing.T) {
	locks := newLocks(t, core.Local())
	_, err := core.Once(t.Context(), locks, "k", time.Hour, func(context.Context) (int, error) { return 42, nil })
	must(t, err)

	_, err = core.Once(t.Context(), locks, "k", time.Hour, func(context.Context) (string, error) {
		t.Error("it ran twice")
		return "", nil
	})
	wantErr(t, err, core.ErrResultDropped)
	if mismatch := (*json.UnmarshalTypeError)(nil); !errors.As(err, &mismatch) {
		t.Errorf("%v does not wrap its cause", err)
	}
}

func TestOnce_MapKeys(t *testing.T) {
	type tables struct {
		ByID   map[int64]string
		ByTime map[time.Time]string
		Extra  map[any]any `json:",omitempty"` // left out where it is empty
	}
	want := tables{map[int64]string{-42: "paid"}, map[time.Time]string{time.Unix(0, 0).UTC(): "paid"}, nil}
	got, err := core.Once(t.Context(), newLocks(t, core.Local()), "k", time.Hour, func(context.Context) (tables, error) { return want, nil })
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Once returned %v, %v, want %v", got, err, want)
	}
}

func TestOnce_TypeWithOwnMarshaler(t *testing.T) {
	type total struct{ Sum *big.Float }
	value, err := core.Once(t.Context(), newLocks(t, core.Local()), "k", time.Hour, func(context.Context) (*total, error) {
		return &total{big.NewFloat(1.5)}, nil
	})
	if err != nil || value.Sum.String() != "1.5" {
		t.Errorf("Once returned %v, %v, want the sum 1.5", value, err)
	}
}

func wantRefusedType[T any](t *testing.T) {
	t.Helper()
	_, err := core.Once(t.Context(), newLocks(t, core.Local()), "k", time.Hour, func(context.Context) (none T, _ error) {
		t.Errorf("it ran, and %T is lost", none)
		return none, nil
	})
	wantErr(t, err, core.ErrInvalidOption)
}

// As when core.SetDefault was forgotten.
func TestHelpers_NilLocker(t *testing.T) {
	work := func(context.Context) error { return nil }
	wantErr(t, core.Do(t.Context(), nil, "k", work), core.ErrNoLocker)
	wantErr(t, core.Lead(t.Context(), nil, "k", work), core.ErrNoLocker)
	_, err := core.AcquireAll(t.Context(), nil, []string{"k"})
	wantErr(t, err, core.ErrNoLocker)
	_, err = core.Once(t.Context(), nil, "k", time.Hour, func(context.Context) (int, error) { return 0, nil })
	wantErr(t, err, core.ErrNoLocker)
}

func TestComplete_ResultTooLarge(t *testing.T) {
	locks := newLocks(t, core.Local())
	lease := acquire(t, locks, "k")
	wantErr(t, lease.Complete(t.Context(), make([]byte, core.MaxResult+1), time.Hour), core.ErrInvalidOption)
	if lease.Remaining() == 0 {
		t.Error("it was released")
	}
	release(t, lease)
}

// JSON finds the methods of a big.Int only where it can take its address.
func TestOnce_PointerMarshaler(t *testing.T) {
	type invoice struct{ Cents big.Int }
	locks := newLocks(t, core.Local())
	for range 2 {
		got, err := core.Once(t.Context(), locks, "k", time.Minute, func(context.Context) (invoice, error) { return invoice{*big.NewInt(5)}, nil })
		if err != nil || got.Cents.Int64() != 5 {
			t.Errorf("Once returned %v cents and %v, want 5 cents", &got.Cents, err)
		}
		bare, err := core.Once(t.Context(), locks, "bare", time.Minute, func(context.Context) (big.Int, error) { return *big.NewInt(5), nil })
		if err != nil || bare.Int64() != 5 {
			t.Errorf("Once of a bare big.Int returned %v, %v, want 5", &bare, err)
		}
	}
}

func TestOnce_BackendDropsTheValue(t *testing.T) {
	locks := newLocks(t, resultDroppingBackend{core.Local()})
	got, err := core.Once(t.Context(), locks, "k", time.Hour, func(context.Context) (int, error) { return 42, nil })
	if got != 42 || !errors.Is(err, core.ErrResultDropped) {
		t.Errorf("Once returned %v, %v, want 42 and ErrResultDropped", got, err)
	}
}
