package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// bodyShape is a key function and a kind of body: start, filler many times, and end. A filler with
// "%d" is numbered.
type bodyShape struct {
	name, contentType  string
	key                Value[*http.Request]
	start, filler, end string
}

const (
	jsonType      = "application/json"
	formType      = "application/x-www-form-urlencoded"
	multipartType = "multipart/form-data; boundary=b"
	xmlType       = "application/xml"

	jsonItem  = `{"sku":"AB-1234","count":3,"note":"fragile"},`
	orderPart = "\r\n--b\r\nContent-Disposition: form-data; name=order\r\n\r\n42"
	filePart  = "\r\n--b\r\nContent-Disposition: form-data; name=file\r\n\r\n"
)

// ordinaryBodies have the key "42" or a hash.
var ordinaryBodies = []bodyShape{
	{"BodyHash", "", BodyHash, "", "x", ""},
	{"fingerprint", multipartType, defaultFingerprint, filePart, "x", "\r\n--b--"},
	{"JSON", jsonType, JSON("order"), `{"items":[`, jsonItem, `0],"order":42}`},
	{"JSONHash", jsonType, JSONHash, `{"items":[`, jsonItem, `0],"order":42}`},
	{"Form", formType, Form("order"), "note=", "a%20", "&order=42"},
	{"Multipart", multipartType, Form("order"), filePart, "x", orderPart + "\r\n--b--"},
	{"QueryWithJSON", jsonType, Query("order"), `{"items":[`, jsonItem, `0]}`},
	{"QueryWithXML", xmlType, Query("order"), "<r>", "<item>a fragile lamp</item>", "</r>"},
}

// costlyBodies are the ones that cost each key function most. Many of them are rejected.
var costlyBodies = []bodyShape{
	{"Query/large numbers", jsonType, Query("order"), `{"order":[`, "1e308,", "0]}"},
	{"Query/equal numbers", jsonType, Query("order"), `{"order":[`, "42,", "42]}"},
	{"Query/two spellings", jsonType, Query("order"), `{"order":[`, "1e308,1E308,", "0]}"},
	{"Query/different numbers", jsonType, Query("order"), `{"order":[`, "%de300,", "0]}"},
	{"Query/repeated member", jsonType, Query("order"), `{`, `"order":1e308,`, `"x":0}`},
	{"Query/YAML", "application/yaml", Query("order"), "", "A", ""},
	{"Query/XML attributes", xmlType, Query("order"), "<r", ` a=""`, ` order="42"/>`},
	{"Query/XML elements", xmlType, Query("order"), "<r>", "<order>1</order>", "</r>"},
	{"JSON/repeated member", jsonType, JSON("order"), `{`, `"order":1e308,`, `"x":0}`},
	{"JSON/many documents", jsonType, JSON("0"), "", "[1]", ""},
	{"JSON/long array", jsonType, JSON("0"), "[", "1,", "1]"},
	{"JSON/long value", jsonType, Keyed("id", JSON("id")), `{"id":"`, `{:`, `"}`},
	{"JSONHash/numbers", jsonType, JSONHash, `{"a":[`, "1,", "1]}"},
	{"JSONHash/empty objects", jsonType, JSONHash, `{"a":[`, "{},", "{}]}"},
	{"JSONHash/small objects", jsonType, JSONHash, `{"a":[`, `{"":0},`, "{}]}"},
	{"JSONHash/members", jsonType, JSONHash, `{`, `"":0,`, `"":0}`},
	{"JSONHash/nesting", jsonType, JSONHash, `[`, strings.Repeat(`{"":`, 9990) + "0" + strings.Repeat("}", 9990) + ",", `0]`},
	{"Form/repeated field", formType, Form("o"), "", "o&", ""},
	{"Form/different values", formType, Form("o"), "", "o=%d&", ""},
	{"Form/bad escapes", formType, Form("o"), "", "o=%&", ""},
	{"Form/parts", multipartType, Form("order"), "", orderPart, "\r\n--b--"},
	{"Form/empty parts", multipartType, Form("order"), "", "\r\n--b\r\n\r\n", "\r\n--b--"},
}

// body returns a body of just under size bytes.
func (c bodyShape) body(size int) string {
	var body strings.Builder
	body.WriteString(c.start)
	for i := 0; body.Len()+len(c.filler) < size-200; i++ {
		if strings.Contains(c.filler, "%d") {
			fmt.Fprintf(&body, c.filler, i)
		} else {
			body.WriteString(c.filler)
		}
	}
	return body.String() + c.end
}

func (c bodyShape) readKey(body string) error {
	r := httptest.NewRequest(http.MethodPost, "/?order=42", strings.NewReader(body))
	r.Header.Set("Content-Type", c.contentType)

	var res reqbody.Reservation
	defer res.Release()
	s := withMaxBody(int64(len(body)))
	_, err := s.readRequest(nil, r, keyReader(func() (string, error) { return c.key(r) }), &res)
	return err
}

// BenchmarkBodyKeys reads keys from bodies of the default limit and of ten times that size. Time and
// memory should grow by a factor of about ten.
func BenchmarkBodyKeys(b *testing.B) {
	for _, c := range ordinaryBodies {
		for _, mib := range []int{1, 10} {
			b.Run(fmt.Sprintf("%s/%dMiB", c.name, mib), func(b *testing.B) {
				b.ReportAllocs()
				body := c.body(mib << 20)
				for b.Loop() {
					if err := c.readKey(body); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// BenchmarkCostlyBodies reads the keys of 24 bodies of 1 MiB at once. x-body is what one request
// allocates, as a multiple of its body. peak-MiB is the heap that the process has needed for all.
func BenchmarkCostlyBodies(b *testing.B) {
	const requests = 24
	for _, c := range costlyBodies {
		b.Run(c.name, func(b *testing.B) {
			body := c.body(reqbody.DefaultLimit)
			debug.FreeOSMemory()

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for b.Loop() {
				var all sync.WaitGroup
				for range requests {
					all.Go(func() { _ = c.readKey(body) })
				}
				all.Wait()
			}
			runtime.ReadMemStats(&after)

			b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/float64(b.N*requests*len(body)), "x-body")
			b.ReportMetric(float64(after.HeapSys+after.StackSys-after.HeapReleased)/(1<<20), "peak-MiB")
		})
	}
}
