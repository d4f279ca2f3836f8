package shop

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

type humaInput struct {
	Order string `path:"order"`
}

type humaOutput struct{ Body []byte }

type humaHandler func(context.Context, *humaInput) (*humaOutput, error)

func humaPay(ctx context.Context, _ *humaInput) (*humaOutput, error) {
	if err := work(ctx); err != nil {
		return nil, huma.Error502BadGateway("declined")
	}
	return &humaOutput{[]byte("paid")}, nil
}

func registerPayment(api huma.API, middlewares huma.Middlewares, pay humaHandler) {
	huma.Register(api, huma.Operation{
		Method: http.MethodPost, Path: "/orders/{order}/pay", DefaultStatus: http.StatusCreated, Middlewares: middlewares,
	}, pay)
}

func newHumagoShop(pay humaHandler) http.Handler {
	//docs:block docs/nethttp.md behind :=
	//docs:block docs/nethttp.md humagoLock :=
	mux := http.NewServeMux()
	registerPayment(humago.New(mux, huma.DefaultConfig("Shop", "1.0.0")), huma.Middlewares{behind(humagoLock)}, pay)
	return mux
}
