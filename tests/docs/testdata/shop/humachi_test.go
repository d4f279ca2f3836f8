package shop

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	humago "github.com/danielgtaylor/huma/v2/adapters/humachi" // so that the page's block calls humachi
	"github.com/go-chi/chi/v5"
)

func newHumachiShop(pay humaHandler) http.Handler {
	//docs:block docs/nethttp.md behind :=
	//docs:block docs/nethttp.md humachiLock :=
	r := chi.NewRouter()
	registerPayment(humago.New(r, huma.DefaultConfig("Shop", "1.0.0")), huma.Middlewares{behind(humachiLock)}, pay)
	return r
}
