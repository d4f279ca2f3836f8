package jsonvalue

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

type money struct{ cents int64 }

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

func TestEncode_RefusesValues(t *testing.T) {
	type item struct{ ID int }

	refused(t, struct{ Total *money }{&money{4711}}, "jsonvalue.money, which exports no field")
	refused(t, struct{ Items []money }{[]money{{}, {4711}}}, "exports no field")
	refused(t, map[string]any{"4711": []any{struct{ Total money }{money{1}}}}, "exports no field")
	refused(t, map[int]any{1: *big.NewInt(4711)}, "exports no field") // its method needs a pointer
	refused[any](t, errors.New("4711"), "exports no field")
	refused(t, writeOnly{4711}, "UnmarshalJSON")
	refused(t, &writeOnly{4711}, "UnmarshalJSON")
	refused(t, struct{ Total *writeOnly }{&writeOnly{4711}}, "UnmarshalJSON")
	refused(t, map[string]any{"id": 700000000000004711}, "loses digits")
	refused(t, map[string]any{"id": -(1<<53 + 1)}, "loses digits")
	refused(t, map[string]any{"id": 700000000000000100}, "loses digits") // the shortest spelling of …128
	refused(t, []any{item{700000000000004711}}, "loses digits")
	refused(t, math.NaN(), "NaN")
}

func TestEncode_KeepsLargeNumbersOutsideInterfaces(t *testing.T) {
	type row struct {
		ID    int64
		Extra map[string]any
	}
	unchanged(t, row{700000000000000123, map[string]any{"id": "700000000000000123", "size": float64(1 << 53), "mass": 6e24}})
}

// A decoded payload already has float64s. JSON spells 700000000000000128 as 700000000000000100.
func TestEncode_KeepsLargeFloatsInInterfaces(t *testing.T) {
	const id = 700000000000000123
	unchanged(t, map[string]any{"id": float64(id), "ids": []any{float64(id), float64(-id), 1.2345678901234567e19}})

	type row struct {
		ID      int64
		Payload map[string]any
	}
	unchanged(t, row{id, map[string]any{"id": float64(id)}})

	refused(t, []any{float64(id), int64(id)}, "loses digits")
	refused(t, []any{float64(id), int64(700000000000000100)}, "loses digits")
}

// status can be written but not read.
type status int

func (status) MarshalJSON() ([]byte, error) { return []byte(`"paid"`), nil }

func TestEncode_WriteOnlyTypeInInterface(t *testing.T) {
	type order struct {
		Status status
		Total  writeOnly
	}
	survives(t, map[string]any{"order": order{1, writeOnly{995}}},
		map[string]any{"order": map[string]any{"Status": "paid", "Total": map[string]any{"cents": 995.0}}})
}

// secret chooses not to be stored.
type secret struct{ text string }

func (secret) MarshalJSON() ([]byte, error) { return []byte("null"), nil }

// bill reads its write-only field back itself.
type bill struct{ Total writeOnly }

func (b *bill) UnmarshalJSON(data []byte) error {
	var stored struct{ Total struct{ Cents int64 } }
	err := json.Unmarshal(data, &stored)
	b.Total.cents = stored.Total.Cents
	return err
}

func TestEncode_WriteOnlyTypeThatLosesNothing(t *testing.T) {
	type user struct{ Password secret }
	survives(t, user{secret{"4711"}}, user{})
	unchanged(t, bill{writeOnly{995}})
}

// set is written in the random order of its map.
type set struct{ members map[int]bool }

func (s set) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s.members))) }

func (s *set) UnmarshalJSON(data []byte) error {
	var members []int
	err := json.Unmarshal(data, &members)
	s.members = map[int]bool{}
	for _, member := range members {
		s.members[member] = true
	}
	return err
}

func TestEncode_MarshalerWithoutFixedOrder(t *testing.T) {
	s := set{map[int]bool{}}
	for i := range 100 {
		s.members[i] = true
	}
	unchanged(t, s)
}

func TestEncode_LeavesOutUnexportedFields(t *testing.T) {
	t.Run("like oauth2.Token", func(t *testing.T) {
		type token struct {
			AccessToken string
			raw         any
			expiryDelta time.Duration
		}
		survives(t, &token{"t", map[string]any{"scope": "pay"}, time.Second}, &token{AccessToken: "t"})
	})

	t.Run("like an output of the AWS SDK", func(t *testing.T) {
		type metadata struct{ values map[any]any }
		type output struct {
			MessageID      string
			ResultMetadata metadata
		}
		survives(t, &output{"m", metadata{map[any]any{"attempts": 1}}}, &output{MessageID: "m"})
	})

	t.Run("like an entity of ent", func(t *testing.T) {
		type pet struct {
			Name     string
			userPets *int
		}
		type edges struct {
			Pets        []*pet `json:"pets,omitempty"`
			loadedTypes [1]bool
		}
		type user struct{ Edges edges }
		survives(t, &user{edges{[]*pet{{Name: "Rex", userPets: new(int)}}, [1]bool{true}}}, &user{edges{Pets: []*pet{{Name: "Rex"}}}})
	})
}

func TestEncode_CycleThroughShadowedField(t *testing.T) {
	type Node struct{ Parent any }
	type view struct {
		*Node
		Parent string
	}
	v := view{new(Node), "root"}
	v.Node.Parent = &v
	survives(t, v, view{Parent: "root"})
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
		"hidden decimal":   Check[struct{ amount *big.Rat }](),
		"hidden set":       Check[struct{ members map[string]struct{} }](),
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

// BenchmarkEncode reports the cost of Encode as a multiple of json.Marshal and json.Unmarshal alone.
func BenchmarkEncode(b *testing.B) {
	type object map[string]any // as gin.H
	type row struct {
		ID   int
		Name string
		Paid time.Time
	}
	var objects []object
	var rows []*row
	for i := range 5000 {
		objects = append(objects, object{"id": i, "name": "lamp", "price": 9.95, "tags": []string{"new"}})
		rows = append(rows, &row{i, "lamp", time.Now()})
	}

	b.Run("maps in a map", func(b *testing.B) { benchmarkEncode(b, object{"rows": objects}) })
	b.Run("structs in a map", func(b *testing.B) { benchmarkEncode(b, object{"rows": rows}) })
	b.Run("structs", func(b *testing.B) { benchmarkEncode(b, rows) })
}

func benchmarkEncode[T any](b *testing.B, value T) {
	var plain time.Duration
	for b.Loop() {
		start := time.Now()
		data, marshalErr := json.Marshal(value)
		unmarshalErr := json.Unmarshal(data, new(T))
		plain += time.Since(start)

		if _, _, err := Encode(value); errors.Join(marshalErr, unmarshalErr, err) != nil {
			b.Fatal(marshalErr, unmarshalErr, err)
		}
	}
	b.ReportMetric(float64(b.Elapsed()-plain)/float64(plain), "x-json")
}
