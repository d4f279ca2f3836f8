package jsonvalue

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

type money struct{ cents int64 }

type price struct {
	Currency string
	cents    int64
}

// writeOnly has no method that reads its JSON back.
type writeOnly struct{ cents int64 }

func (w writeOnly) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]int64{"cents": w.cents})
}

func survives[T any](t *testing.T, value, want T) {
	t.Helper()
	if err := Check[T](); err != nil {
		t.Errorf("Check[%T]: %v", value, err)
	}
	data, got, err := Encode(value)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Encode(%T) = %#v, %v; want %#v", value, got, err, want)
	}
	if got, err := Decode[T](data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Decode(%s) = %#v, %v; want %#v", data, got, err, want)
	}
}

func unchanged[T any](t *testing.T, value T) {
	t.Helper()
	survives(t, value, value)
}

func TestEncode_KeepsValues(t *testing.T) {
	type base struct{ ID int64 }
	type payment struct {
		base
		Raw    json.RawMessage
		Bytes  []byte
		Addr   netip.Addr
		Tags   map[int]string
		Next   *payment
		Wallet *money
		Notify func() `json:",omitzero"`
		cache  []int
	}
	unchanged(t, payment{base: base{math.MaxInt64}, Raw: []byte(`{"id":700000000000000123}`), Bytes: []byte{0xff},
		Addr: netip.IPv6Loopback(), Tags: map[int]string{-1: "<é>"}, cache: nil})
	unchanged(t, *big.NewInt(5))
	unchanged(t, struct{}{})
	unchanged(t, map[string]any{"rate": 0.1, "huge": 1e300, "list": []any{nil, true, "x"}})

	type counted struct {
		mu      sync.Mutex
		N       int
		Ignored string `json:"-"`
		ignored string `json:"-"`
		Empty   []int  `json:",omitempty"`
	}
	locked := &counted{N: 1, Ignored: "x", ignored: "x", Empty: []int{}}
	locked.mu.Lock()
	defer locked.mu.Unlock()
	survives(t, locked, &counted{N: 1})

	survives(t, map[string]any{"id": int64(1 << 53), "item": base{7}, "none": (*base)(nil), "rate": json.Number("1.50")},
		map[string]any{"id": float64(1 << 53), "item": map[string]any{"ID": 7.0}, "none": nil, "rate": 1.5})
}

func TestEncode_KeepsTimes(t *testing.T) {
	type date struct{ time.Time }
	now := time.Now() // with a monotonic reading, which JSON drops
	_, got, err := Encode(map[time.Time]date{now: {now}})
	if err != nil || len(got) != 1 {
		t.Fatalf("got %v, %v", got, err)
	}
	for key, value := range got {
		if !key.Equal(now) || !value.Equal(now) {
			t.Errorf("got %v, want %v", got, now)
		}
	}
}

func TestEncode_KeepsProtobufMessages(t *testing.T) {
	if err := Check[*emptypb.Empty](); err != nil {
		t.Error(err)
	}
	if _, got, err := Encode(&emptypb.Empty{}); err != nil || got == nil {
		t.Errorf("got %v, %v", got, err)
	}

	message := timestamppb.Now()
	proto.Size(message) // sets the message's unexported state
	if _, got, err := Encode(message); err != nil || !proto.Equal(got, message) {
		t.Errorf("got %v, %v", got, err)
	}
}

func refused[T any](t *testing.T, value T, want string) {
	t.Helper()
	data, _, err := Encode(value)
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "4711") {
		t.Errorf("Encode(%#v) = %s, %v; want an error with %q and without the value", value, data, err, want)
	}
}

func TestEncode_ReportsChanges(t *testing.T) {
	type stamped struct {
		time.Time
		Cents int
	}
	type left struct{ ID int }
	type right struct{ ID int }
	type ambiguous struct {
		left
		right
	}

	refused(t, struct{ Items []price }{[]price{{"EUR", 4711}}}, ".Items[].cents: the field is not exported")
	refused(t, struct{ Total *money }{&money{4711}}, ".Total.cents")
	refused(t, map[string]any{"4711": price{"EUR", 1}}, "[].cents")
	refused(t, map[string]any{"id": 700000000000004711}, "loses digits")
	refused(t, map[string]any{"id": 700000000000000100}, "loses digits") // the shortest spelling of …128
	refused(t, []any{left{700000000000004711}}, "loses digits")
	refused[any](t, json.Number("0.12345678901234564711"), "loses digits")
	refused[any](t, errors.New("4711"), "not exported")
	refused(t, "4711\xff", "UTF-8")
	refused(t, map[string]int{"4711\xff": 1}, "key")
	refused(t, stamped{time.Now(), 4711}, ".Cents")
	refused(t, ambiguous{left{4711}, right{1}}, ".left.ID")
	refused(t, writeOnly{4711}, "another value")
	refused(t, math.NaN(), "NaN")
}

type (
	stamp  struct{ time.Time }
	status int
)

func (s status) MarshalText() ([]byte, error) { return []byte(strconv.Itoa(int(s))), nil }

func (s *status) UnmarshalText(text []byte) error {
	n, err := strconv.Atoi(string(text))
	*s = status(n)
	return err
}

// A method that is promoted from an embedded field writes that field alone.
func TestEncode_PromotedMarshaler(t *testing.T) {
	type stamped struct {
		stamp
		Cents int
	}
	type withStatus struct {
		status
		Cents int
	}
	type tagged struct {
		time.Time `json:"-"`
		Cents     int
	}
	noon := time.Date(2025, 1, 2, 12, 0, 0, 0, time.UTC)

	refused(t, stamped{stamp{noon}, 4711}, ".Cents")
	refused(t, map[string]stamped{"a": {stamp{noon}, 4711}}, ".Cents")
	refused(t, withStatus{1, 4711}, ".Cents")
	refused(t, tagged{noon, 4711}, ".Cents")

	unchanged(t, struct{ stamp }{stamp{noon}})
	unchanged(t, struct{ status }{1})
}

// event decodes itself in the usual way, which a json.Decoder's UseNumber does not reach.
type event struct {
	Data    any
	version int
}

func (e *event) UnmarshalJSON(data []byte) error {
	type plain event
	e.version = 1
	return json.Unmarshal(data, (*plain)(e))
}

func TestEncode_OwnUnmarshaler(t *testing.T) {
	refused(t, event{Data: 700000000000004711}, "loses digits")
	refused(t, event{Data: []int64{700000000000004711}}, "loses digits")
	refused(t, event{version: 4711}, ".version")

	survives(t, event{map[string]int{"id": 7}, 1}, event{map[string]any{"id": 7.0}, 1})
}

func TestEncode_EmptyIsNoData(t *testing.T) {
	type order struct {
		PaidAt time.Time `json:",omitzero"`
		index  map[string]int
		events []string
	}
	never := time.Time{}.In(time.FixedZone("", 3600)) // as database drivers return it
	survives(t, order{never, map[string]int{}, []string{}}, order{})
}

func TestEncode_MarshalerPanics(t *testing.T) {
	type deadline struct{ *time.Time }
	refused(t, []deadline{{}}, "panic")
}

func TestDecode_ReportsChanges(t *testing.T) {
	_, err := Decode[map[string]any]([]byte(`{"id":700000000000000123}`))
	if err == nil || !strings.Contains(err.Error(), "loses digits") {
		t.Errorf("a large number: %v", err)
	}

	_, err = Decode[struct{ Cents int8 }]([]byte(`{"Cents":4711}`))
	var cause *json.UnmarshalTypeError
	if !errors.As(err, &cause) || !strings.Contains(err.Error(), "Cents") || strings.Contains(err.Error(), "4711") {
		t.Errorf("a changed type: %v", err)
	}
}

func TestCheck_RefusesTypes(t *testing.T) {
	for name, err := range map[string]error{
		"chan":             Check[chan int](),
		"no field":         Check[*money](),
		"field of a field": Check[*struct{ Total money }](),
		"in a list":        Check[map[string][]money](),
		"float keys":       Check[map[float64]int](),
		"error":            Check[struct{ Err error }](),
	} {
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// Each of these types refers to the next one eight times. Following every path would never end.
type (
	layer0  struct{ A, B, C, D, E, F, G, H *layer1 }
	layer1  struct{ A, B, C, D, E, F, G, H *layer2 }
	layer2  struct{ A, B, C, D, E, F, G, H *layer3 }
	layer3  struct{ A, B, C, D, E, F, G, H *layer4 }
	layer4  struct{ A, B, C, D, E, F, G, H *layer5 }
	layer5  struct{ A, B, C, D, E, F, G, H *layer6 }
	layer6  struct{ A, B, C, D, E, F, G, H *layer7 }
	layer7  struct{ A, B, C, D, E, F, G, H *layer8 }
	layer8  struct{ A, B, C, D, E, F, G, H *layer9 }
	layer9  struct{ A, B, C, D, E, F, G, H *layer10 }
	layer10 struct{ A, B, C, D, E, F, G, H *layer11 }
	layer11 struct{ A, B, C, D, E, F, G, H *layer12 }
	layer12 struct{ A, B, C, D, E, F, G, H *layer13 }
	layer13 struct{ A, B, C, D, E, F, G, H *layer14 }
	layer14 struct{ A, B, C, D, E, F, G, H *layer15 }
	layer15 struct{ A, B, C, D, E, F, G, H *layer0 }
)

func TestCheck_VisitsEachTypeOnce(t *testing.T) {
	if err := Check[layer0](); err != nil {
		t.Error(err)
	}
	if allocs := testing.AllocsPerRun(10, func() { _ = Check[layer0]() }); allocs > 0 {
		t.Errorf("a repeated check allocates %v times", allocs)
	}
}
