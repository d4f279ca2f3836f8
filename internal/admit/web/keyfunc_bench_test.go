package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// BenchmarkBodyKeys reads keys from bodies of the default limit and of ten times that size. Time and
// memory should grow by a factor of about ten.
func BenchmarkBodyKeys(b *testing.B) {
	const item = `{"sku":"AB-1234","count":3,"note":"fragile"},`
	const part = "\r\n--b\r\nContent-Disposition: form-data; name=%q\r\n\r\n"
	for _, c := range []struct {
		name, contentType  string
		key                Value[*http.Request]
		start, filler, end string
	}{
		{"BodyHash", "", BodyHash, "", "x", ""},
		{"JSON", "application/json", JSON("order"), `{"items":[`, item, `0],"order":42}`},
		{"JSONHash", "application/json", JSONHash, `{"items":[`, item, `0],"order":42}`},
		{"Form", "application/x-www-form-urlencoded", Form("order"), "note=", "a%20", "&order=42"},
		{"Multipart", "multipart/form-data; boundary=b", Form("order"), fmt.Sprintf(part, "file"), "x", fmt.Sprintf(part, "order") + "42\r\n--b--"},
		{"QueryWithXML", "application/xml", Query("order"), "<r>", "<item>a fragile lamp</item>", "</r>"},
	} {
		for _, mib := range []int{1, 10} {
			body := c.start + strings.Repeat(c.filler, (mib<<20-200)/len(c.filler)) + c.end
			b.Run(fmt.Sprintf("%s/%dMiB", c.name, mib), func(b *testing.B) {
				b.ReportAllocs()
				s := withMaxBody(int64(mib) << 20)
				for b.Loop() {
					r := httptest.NewRequest(http.MethodPost, "/?order=42", strings.NewReader(body))
					r.Header.Set("Content-Type", c.contentType)
					var res reservation
					_, err := s.readRequest(r, keyReader(func() (string, error) { return c.key(r) }), &res)
					res.release()
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
