package httplock

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"html/template"
	"strings"
	"sync"
	"time"

	"github.com/latchkit/latchkit/internal/plain"
)

var (
	//go:embed debug/page.html
	debugHTML string
	//go:embed debug/style.css
	debugStyle string
	//go:embed debug/script.js
	debugScript string
)

const (
	// maxRows limits each table on the page. JSON has all rows.
	maxRows = 500
	// maxTextBytes limits labels and other text on the page.
	maxTextBytes = 512
	// maxKeyBytes is enough for the longest key of a request with its operation, so that it can be
	// copied whole.
	maxKeyBytes = 5 << 10
)

// debugPage is parsed on first use, so the linker can drop html/template from programs without it.
var debugPage = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("page").Funcs(template.FuncMap{
		"style":  func() template.CSS { return template.CSS(debugStyle) },
		"script": func() template.JS { return template.JS(debugScript) },
		"text":   func(s string) string { return plain.Text(s, maxTextBytes) },
		"span":   func(s seconds) string { return plain.Duration(time.Duration(s)) },
		"clock":  func(t time.Time) string { return t.UTC().Format("15:04:05") },
		"day":    func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05") },
		"stamp":  func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"rows":   func(n int) int { return min(n, maxRows) },
		"more":   func(n int) int { return max(0, n-maxRows) },
	}).Parse(debugHTML))
})

// debugPolicy is a Content-Security-Policy that allows only the page's own style, script and
// refresh requests, so that markup injected through a key could neither run nor load anything.
var debugPolicy = sync.OnceValue(func() string {
	return strings.Join([]string{
		"default-src 'none'", "style-src " + sourceHash(debugStyle), "script-src " + sourceHash(debugScript),
		"connect-src 'self'", "form-action 'self'", "base-uri 'none'", "frame-ancestors 'none'",
	}, "; ")
})

func sourceHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
