package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestCopyBack(t *testing.T) {
	outer := httptest.NewRequest(http.MethodPost, "/?a=1", nil)
	inner := outer.WithContext(context.Background())
	inner.Pattern = "POST /{$}"
	if err := inner.ParseForm(); err != nil {
		t.Fatal(err)
	}
	CopyBack(outer, inner)
	if outer.Pattern != inner.Pattern || outer.Form.Get("a") != "1" {
		t.Errorf("the outer request has the pattern %q and the form %v, want %q and a=1", outer.Pattern, outer.Form, inner.Pattern)
	}
}
