package shop

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/zeromicro/go-zero/core/logx"
	"github.com/zeromicro/go-zero/rest"
	"github.com/zeromicro/go-zero/rest/pathvar"

	"github.com/latchkit/latchkit/core"
)

// escapedIDs maps what a client sends to the id that it means. net/url sets RawPath only if it would
// have escaped the path differently: for %40 and %34, but not for %25 or %20.
var escapedIDs = map[string]string{
	"al@x.com":     "al@x.com",
	"al%40x.com":   "al@x.com",
	"42":           "42",
	"%342":         "42",
	"%25342":       "%342",
	"%25%3342":     "%342",
	"a%20b":        "a b",
	"al+1%40x.com": "al+1@x.com",
}

// A decoder returns the id for a path parameter, given the request's URL.RawPath.
type decoder func(param, rawPath string) string

// decoderFor returns a decoder that follows the row for source in the table of docs/keys.md.
func decoderFor(t *testing.T, source string) decoder {
	t.Helper()
	rule := decodingRule(t, source)
	return func(param, rawPath string) string {
		decodes, isKnown := map[string]bool{"never": false, "only if `URL.RawPath` is set": rawPath != "", "always": true}[rule]
		if !isKnown {
			t.Errorf("the table has the unknown rule %q for %s", rule, source)
		}
		if !decodes {
			return param
		}

		id, err := url.PathUnescape(param)
		if err != nil {
			t.Error(err)
		}
		return id
	}
}

func decodingRule(t *testing.T, source string) string {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/keys.md")
	wantError(t, err, nil)
	_, table, _ := strings.Cut(string(page), "| Needs `url.PathUnescape` |\n")
	table, _, _ = strings.Cut(table, "\n\n")

	for row := range strings.Lines(table) {
		if sources, rule, _ := strings.Cut(row, " | "); strings.Contains(sources, source) {
			return strings.Trim(rule, " |\n")
		}
	}
	t.Fatalf("docs/keys.md does not say when to decode an id from %s", source)
	return ""
}

// describeWork returns the response of a handler that works on id.
func describeWork(ctx context.Context, id string) string {
	lease, isLocked := core.FromContext(ctx)
	if !isLocked {
		return id + " without a lock"
	}
	return id + " under " + lease.Key()
}

// wantIDsLocked checks that the handler and the lock get the same id, however the path is escaped. It
// also escapes the first segment, which sets RawPath whatever the id is.
func (c webClient) wantIDsLocked(pathFormat, keyName string, ids map[string]string) {
	c.t.Helper()
	for sent, id := range ids {
		plain, key := fmt.Sprintf(pathFormat, sent), keyName+":"+id
		for _, path := range []string{plain, fmt.Sprintf("/%%%X%s", plain[1], plain[2:])} {
			wantEqual(c.t, path, c.do(http.MethodPost, path, "").body, id+" under "+key)

			release := hold(c.t, key)
			wantEqual(c.t, path+" while "+key+" is held", c.do(http.MethodPost, path, "").status, http.StatusConflict)
			release()
		}
	}
}

func TestEscapedIDs_OwnFunctionInEcho(t *testing.T) {
	startPodsOnRedis(t)
	var readID func(echo.Context) (string, error)
	pay := func(c echo.Context) error {
		id, err := readID(c)
		if err != nil {
			return err
		}
		return c.String(http.StatusOK, describeWork(c.Request().Context(), id))
	}
	router := echo.New()
	e := router.Group("/:shop")
	//docs:block docs/keys.md echolock.Named("account"
	readID = email

	client := serveWeb(t, router)
	client.wantIDsLocked("/eu/accounts/%s/pay", "account", escapedIDs)
	client.wantIDsLocked("/eu/accounts/%s/pay", "account", map[string]string{"%41l%40X.com": "al@x.com"})
}

func TestEscapedIDs_Recipes(t *testing.T) {
	// echo, chi and fiber do not match a fixed segment that is escaped, so their routes begin with a parameter.
	const atRoot, inShop = "/orders/%s/pay", "/eu/orders/%s/pay"

	startPodsOnRedis(t)
	for name, recipe := range map[string]struct {
		source, pathFormat string
		serve              func(t *testing.T, decode decoder) webClient
	}{
		"gin": {"gin", atRoot, func(t *testing.T, decode decoder) webClient {
			r, auth := gin.New(), ginAuth
			pay := func(c *gin.Context) {
				c.String(http.StatusOK, "%s", describeWork(c.Request.Context(), decode(c.Param("order"), c.Request.URL.RawPath)))
			}
			//docs:part ginlock/doc.go ByParam(
			return serveWeb(t, r)
		}},
		"echo": {"echo's `c.Param`", inShop, func(t *testing.T, decode decoder) webClient {
			router := echo.New()
			e, auth := router.Group("/:shop"), echo.WrapMiddleware(httpAuth)
			pay := func(c echo.Context) error {
				return c.String(http.StatusOK, describeWork(c.Request().Context(), decode(c.Param("order"), c.Request().URL.RawPath)))
			}
			//docs:part echolock/doc.go ByParam(
			return serveWeb(t, router)
		}},
		"echo5": {"echo's `c.Param`", inShop, func(t *testing.T, decode decoder) webClient {
			router := echo5.New()
			e, auth := router.Group("/:shop"), echo5.WrapMiddleware(httpAuth)
			pay := func(c *echo5.Context) error {
				return c.String(http.StatusOK, describeWork(c.Request().Context(), decode(c.Param("order"), c.Request().URL.RawPath)))
			}
			//docs:part echo5lock/doc.go ByParam(
			return serveWeb(t, router)
		}},
		"fiber": {"fiber's `c.Params`", inShop, func(t *testing.T, decode decoder) webClient {
			router := fiber.New()
			app, auth := router.Group("/:shop"), fiberAuth
			pay := func(c fiber.Ctx) error { return c.SendString(describeWork(c.Context(), decode(c.Params("order"), ""))) }
			//docs:part contrib/fiberlock/doc.go auth, fiberlock.ByParam(
			return serveFiber(t, router)
		}},
		"ServeMux": {"`ServeMux`", atRoot, func(t *testing.T, decode decoder) webClient {
			mux, pay := http.NewServeMux(), describeInHTTP(decode, (*http.Request).PathValue)
			//docs:block docs/nethttp.md httplock.ByParam("order")(pay)
			return serveWeb(t, mux)
		}},
		"chi": {"`chi.URLParam`", inShop, func(t *testing.T, decode decoder) webClient {
			r, pay := chi.NewRouter(), describeInHTTP(decode, chi.URLParam)
			//docs:block docs/nethttp.md r.With(
			return serveWeb(t, mountInShop(r))
		}},
		"go-zero": {"go-zero", atRoot, func(t *testing.T, decode decoder) webClient {
			logx.Disable()
			config := rest.RestConf{}
			pay := describeInHTTP(decode, func(r *http.Request, name string) string { return pathvar.Vars(r)[name] })
			//docs:block docs/nethttp.md rest.MustNewServer(
			service, err := rest.NewServerless(server)
			wantError(t, err, nil)
			return serveWeb(t, http.HandlerFunc(service.Serve))
		}},
		"humago": {"`humago`", atRoot, func(t *testing.T, decode decoder) webClient {
			return serveWeb(t, newHumagoShop(describeInHuma(decode)))
		}},
		"humachi": {"`humachi`", inShop, func(t *testing.T, decode decoder) webClient {
			return serveWeb(t, mountInShop(newHumachiShop(describeInHuma(decode))))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			recipe.serve(t, decoderFor(t, recipe.source)).wantIDsLocked(recipe.pathFormat, "order", escapedIDs)
		})
	}
}

func describeInHTTP(decode decoder, param func(r *http.Request, name string) string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, describeWork(r.Context(), decode(param(r, "order"), r.URL.RawPath)))
	}
}

func describeInHuma(decode decoder) humaHandler {
	return func(ctx context.Context, in *humaInput) (*humaOutput, error) {
		return &humaOutput{[]byte(describeWork(ctx, decode(in.Order, "")))}, nil
	}
}

func mountInShop(routes http.Handler) http.Handler {
	r := chi.NewRouter()
	r.Mount("/{shop}", routes)
	return r
}
