package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A payment looks whether the table has taken it, in each way that the documentation shows. testdata/payments.go provokes what
// can go wrong.
func TestPayments(t *testing.T) {
	t.Parallel()
	main, err := os.ReadFile(filepath.Join("testdata", "payments.go"))
	if err != nil {
		t.Fatal(err)
	}
	byHand := `package main

import (
	"errors"

	"github.com/latchkit/latchkit/core"
)

func payment() string {
	switch err := fragment(); {
	case err == nil:
		return "done:"
	case errors.Is(err, core.ErrLost):
		return "lost:"
	}
	return "failed"
}
`
	handler := `package main

import (
	"net/http/httptest"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
)

func payment() int {
	gin.SetMode(gin.ReleaseMode)
	r, w := gin.New(), httptest.NewRecorder()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks)), payOrder)
	r.ServeHTTP(w, httptest.NewRequest("POST", "/orders/42/pay", nil))
	return w.Code
}
`
	n := 0
	for _, p := range written(t) {
		for _, b := range p.blocks {
			if b.lang != "go" || !strings.Contains(b.text, "UPDATE orders") {
				continue
			}
			n++
			t.Run(b.page, func(t *testing.T) {
				text, err := program(b)
				if err != nil {
					t.Fatal(err)
				}
				way, want := byHand, "done: paid\nlost: open\nlost: open\nfailed\nfailed\n"
				if strings.Contains(b.text, "func payOrder") {
					way, want = handler, "204 paid\n503 open\n503 open\n404\n500\n"
				}
				out, err := exec.CommandContext(t.Context(), build(t, "payment-"+strings.NewReplacer("/", "-", ".", "-").Replace(b.page), map[string]string{
					"shown.go": strings.Replace(text, "package p", "package main", 1), "main.go": string(main), "payment.go": way,
				})).Output()
				if err != nil || string(out) != want {
					t.Errorf("it says\n%s%v, want\n%s", out, err, want)
				}
			})
		}
	}
	if n < 2 {
		t.Errorf("found %d payments", n)
	}
}
