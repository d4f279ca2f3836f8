package web

import "testing"

// Locks and cooldowns are stored under these values, so a change would let duplicates through during
// an upgrade.
func TestBodyHash_IsStable(t *testing.T) {
	const (
		parts = "--xyz\r\n\r\n1\r\n--xyz--"

		ofParts         = "0ff059ba78674c23228b0cdfb75fb6896f5e75ec17f03d4882d9783f69c38376"
		ofStrippedParts = "d16593e94747474aeef4abca6dcadc3e696bcc190c565034155d95f1e526f37f"
	)

	for _, c := range []struct{ contentType, body, want string }{
		{"application/json", `{"amount": 5}`, "ba0045583c6e765a5ba6d529a963e2fda41f894a79277f5f94b51f8184a3936a"},
		{formType, "b=2&a=3", "362b98563c8d3eccfd72a2e698ad3a8b3c967b45f4bdbdfee72dd7b962b7e2a8"},
		{"", parts, ofParts},
		{"text/plain; boundary=xyz", parts, ofParts},
		{"multipart/form-data", parts, ofParts},
		{"multipart/form-data; boundary=xyz", parts, ofStrippedParts},
		{`Multipart/Mixed; Boundary="xyz"`, parts, ofStrippedParts},
	} {
		if got, err := BodyHash(bodyRequest(c.contentType, c.body)); got != c.want || err != nil {
			t.Errorf("the hash of %q as %q is %s, %v; want %s", c.body, c.contentType, got, err, c.want)
		}
	}
}
