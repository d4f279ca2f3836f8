package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// imports are the packages that a fragment may name without importing them.
var imports = map[string]string{
	"cmp": "cmp", "context": "context", "errors": "errors", "fmt": "fmt", "http": "net/http", "httptest": "net/http/httptest", "regexp": "regexp",
	"log": "log", "slices": "slices", "slog": "log/slog", "sql": "database/sql", "strconv": "strconv", "strings": "strings", "testing": "testing", "time": "time", "os": "os",
	"gin": "github.com/gin-gonic/gin", "echo": "github.com/labstack/echo/v4", "echo5": "github.com/labstack/echo/v5", "redis": "github.com/redis/go-redis/v9",
	"grpc": "google.golang.org/grpc", "credentials": "google.golang.org/grpc/credentials", "gobreaker": "github.com/sony/gobreaker/v2",
	"otel": "go.opentelemetry.io/otel", "sdktrace": "go.opentelemetry.io/otel/sdk/trace",
	"attribute": "go.opentelemetry.io/otel/attribute", "propagation": "go.opentelemetry.io/otel/propagation", "resource": "go.opentelemetry.io/otel/sdk/resource",
	"otelgin": instrumentation + "github.com/gin-gonic/gin/otelgin", "otelecho": instrumentation + "github.com/labstack/echo/otelecho",
	"otelgrpc":  instrumentation + "google.golang.org/grpc/otelgrpc",
	"otelhttp":  instrumentation + "net/http/otelhttp",
	"echootel":  "github.com/labstack/echo-otel/v5",
	"status":    "google.golang.org/grpc/status",
	"sdkmetric": "go.opentelemetry.io/otel/sdk/metric", "otelprom": "go.opentelemetry.io/otel/exporters/prometheus",
	"otlptracegrpc": "go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc",
	"core":          module + "/core", "locktest": module + "/core/locktest", "ginlock": module + "/ginlock",
	"echolock": module + "/echolock", "echo5lock": module + "/echo5lock", "httplock": module + "/httplock", "grpclock": module + "/grpclock",
	"otellock": module + "/otellock", "pglock": module + "/pglock", "fallback": module + "/fallback",
	"chi": "github.com/go-chi/chi/v5", "rest": "github.com/zeromicro/go-zero/rest", "pathvar": "github.com/zeromicro/go-zero/rest/pathvar",
	"huma": "github.com/danielgtaylor/huma/v2", "humago": "github.com/danielgtaylor/huma/v2/adapters/humago",
	"stdlib": "github.com/jackc/pgx/v5/stdlib", "driver": "database/sql/driver",
	"sqllock": module + "/sqllock", "pgx": "github.com/jackc/pgx/v5", "pgxpool": "github.com/jackc/pgx/v5/pgxpool", "gorm": "gorm.io/gorm",
	"fiberlock": module + "/contrib/fiberlock", "fiber": "github.com/gofiber/fiber/v3", "timeout": "github.com/gofiber/fiber/v3/middleware/timeout",
	"connectlock": module + "/contrib/connectlock", "connect": "connectrpc.com/connect",
	"gocron": "github.com/go-co-op/gocron/v2", "gocronlock": module + "/contrib/gocronlock", "uuid": "github.com/google/uuid",
	"signal": "os/signal", "syscall": "syscall", "io": "io", "json": "encoding/json", "sync": "sync", "rand": "crypto/rand", "url": "net/url",
	"cron": "github.com/robfig/cron/v3", "miniredis": "github.com/alicebob/miniredis/v2",
}

// importsOf returns imports, with the versions of rand and echo that text needs.
func importsOf(text string) map[string]string {
	paths := maps.Clone(imports)
	if strings.Contains(text, "rand.Perm(") || strings.Contains(text, "rand.N(") {
		paths["rand"] = "math/rand/v2"
	}
	if usesPackage(text, "echootel") {
		paths["echo"] = imports["echo5"]
	}
	return paths
}

const (
	module          = "github.com/latchkit/latchkit"
	instrumentation = "go.opentelemetry.io/contrib/instrumentation/"
)

// fragmentPrelude declares what a fragment may use without declaring it.
const fragmentPrelude = `
var (
	ctx    context.Context
	rdb    redis.UniversalClient
	db     *sql.DB
	locks  *core.Locks
	lease  *core.Lease
	server *http.Server
	secret []byte
	flight, seat string
	backend core.Backend
)

func work(ctx context.Context) error { return ctx.Err() }

func makeReport(ctx context.Context) (string, error) { return "42 orders", ctx.Err() }
`

// frameworks add declarations to a fragment: those of the first package that it uses.
var frameworks = []struct{ name, code string }{
	{"ginlock", "type middleware = gin.HandlerFunc\nvar r *gin.Engine\nvar auth, pay, create, checkout, buy gin.HandlerFunc\nvar theShop, user ginlock.KeyFunc\nvar wait ginlock.Option\n"},
	{"gin", "var r *gin.Engine\nvar pay gin.HandlerFunc\n"},
	{"echolock", "var e *echo.Echo\nvar pay echo.HandlerFunc\nvar user echolock.KeyFunc\nvar auth middleware\ntype middleware = echo.MiddlewareFunc\n"},
	{"echo", "var e *echo.Echo\n"},
	{"echo5lock", "var e *echo5.Echo\nvar pay echo5.HandlerFunc\n"},
	{"fiberlock", "var app *fiber.App\nvar pay fiber.Handler\nvar config timeout.Config\n"},
	{"connectlock", "var mux *http.ServeMux\nvar auth connect.Interceptor\n"},
	{"chi", "var r chi.Router\nvar pay http.HandlerFunc\n"},
	{"pathvar", "var config rest.RestConf\nvar pay http.HandlerFunc\n"},
	{"otelgin", "var r *gin.Engine\n"},
	{"otelecho", "var e *echo.Echo\n"},
	{"echootel", "var e *echo.Echo\n"},
	{"otelhttp", "var mux *http.ServeMux\n"},
	{"grpclock", `
var (
	order      grpclock.KeyFunc
	user       grpclock.KeyFunc
	methods    grpclock.Option
	auth       grpc.UnaryServerInterceptor
	streamAuth grpc.StreamServerInterceptor
	tls        credentials.TransportCredentials
	userID     func(context.Context) string
)
`},
	{"otelgrpc", "var ordersAddress string\nvar tls credentials.TransportCredentials\nvar auth, lock grpc.UnaryServerInterceptor\n"},
	{"httplock", "var mux *http.ServeMux\nvar pay http.Handler\nvar user httplock.KeyFunc\nvar admin, auth middleware\ntype middleware = func(http.Handler) http.Handler\n"},
}

// readmePrelude declares what the README's blocks use, besides the names for gin in frameworks.
const readmePrelude = `
var (
	refund          gin.HandlerFunc
	e               *echo.Echo
	ginAuth, ginPay gin.HandlerFunc
	echoAuth        echo.MiddlewareFunc
	echoPay         echo.HandlerFunc
	grpcAuth        grpc.UnaryServerInterceptor
)
`

// pagePreludes declare what the fragments of a page use from its other blocks, or from another page.
var pagePreludes = map[string]string{
	"README.md":               readmePrelude,
	"README.zh-CN.md":         readmePrelude,
	"docs/echo.md":            "\nvar recovery, requestID, gzip, bodyLimit, contextTimeout, transaction echo.MiddlewareFunc\n",
	"docs/nethttp.md":         "\nvar recovery, gzip, transaction func(http.Handler) http.Handler\nvar userID func(context.Context) string\nvar confirm http.Handler\n",
	"docs/production.md":      "\nvar tracer core.Tracer\nvar checkLocks func(context.Context, *core.Locks) error\n",
	"docs/getting-started.md": "\nvar newTracer func() *otellock.Tracer\nvar newBackend func() core.Backend\n",
	"docs/rpc.md":             "\nvar accounts []string\nvar transfer func(context.Context, []*core.Lease) (*struct{}, error)\n",
	"docs/fencing.md":         "\nvar tx *sql.Tx\nvar both *core.MultiLease\n",
	"docs/jobs.md": `
var (
	err                    error
	logErrors              gocron.JobOption
	workers                sync.WaitGroup
	workerCtx              context.Context
	jobLocks               *core.Locks
	consume, reportNightly func(context.Context, *core.Locks)
)
`,
	"docs/fallback.md": `
var (
	tx          *sql.Tx
	order       string
	receipt     int64
	err         error
	payIfUnpaid func(context.Context, *sql.Tx, string) (int64, error)
)
`,
	"docs/gin.md": `
type MiddlewareFunc func(*gin.Context)

type GinServerOptions struct{ Middlewares []MiddlewareFunc }

var (
	recovery, requestID, gzip, timeout, transaction, identify gin.HandlerFunc

	checkScopes                 MiddlewareFunc
	handlers                    struct{}
	RegisterHandlersWithOptions func(gin.IRouter, struct{}, GinServerOptions)
)
`,
	"docs/testing.md": `
var (
	newRouter   func(core.Locker, func(context.Context) error) http.Handler
	postPayment func(http.Handler, string) *httptest.ResponseRecorder
	payOnce     func(ctx context.Context, order string) (int64, error)
)

var openTestDatabase func(*testing.T) *sql.DB
`,
}

// funcPreludes declare what the block with a function uses. Unlike pagePreludes, they can have
// names that another block of the page declares.
var funcPreludes = []struct{ page, name, code string }{
	{"docs/jobs.md", "handleTask", "\nvar errLater error\n"},
	{"docs/providers.md", "payOrder", `
var (
	errPaying, errClosed error
	beginAttempt         func(ctx context.Context, order int64, card string) (string, error)
	settleAttempt        func(ctx context.Context, key string) (bool, error)
)
`},
	{"docs/providers.md", "beginAttempt", `
var (
	charge  func(ctx context.Context, key, card string, cents int64) (bool, error)
	deliver func(ctx context.Context, tx *sql.Tx, order int64) error
)
`},
}

// otherFiles declare what the main function of a page uses from the other files of its program.
var otherFiles = map[string]string{
	"docs/getting-started.md": "\nvar newBackend func() core.Backend\n",
	"docs/production.md": `
var (
	newRouter     func(*sql.DB) http.Handler
	runJobs       func(context.Context) error
	newGRPCServer func(*sql.DB) interface {
		Serve(net.Listener) error
		GracefulStop()
	}
)
`,
}

// program turns a block into a package that compiles if the block is correct. A fragment is either
// declarations or the body of a function.
func program(b block) (string, error) {
	at := b.lineDirective()
	if b.isFile() && strings.Contains(b.text, "func main()") {
		return at + b.text + otherFiles[b.page], nil
	}
	if b.isFile() {
		return at + b.text, nil
	}
	prelude := fragmentPrelude + pagePreludes[b.page] + funcPrelude(b) + frameworkPrelude(b.text)
	if body := at + b.text; isValidGo("package p\n" + body) {
		return addHeader("p", prelude+body)
	}
	results, lastReturn := "error", "return nil"
	if strings.Contains(b.text, "return nil, grpclock.") { // the body of an RPC handler
		results, lastReturn = "(*struct{}, error)", "return nil, nil"
	}
	body := "func fragment() " + results + " {\n" + at + b.text
	file, err := parser.ParseFile(token.NewFileSet(), b.page, "package p\n"+body+"\n}", 0)
	if err != nil {
		return "", err
	}
	fragment := file.Decls[len(file.Decls)-1].(*ast.FuncDecl)
	for _, name := range declaredVariables(fragment.Body) {
		body += "\n_ = " + name
	}
	return addHeader("p", prelude+body+"\n"+lastReturn+"\n}")
}

// lineDirective makes the compiler report positions in the block's page.
func (b block) lineDirective() string { return fmt.Sprintf("//line %s:%d\n", b.page, b.line) }

func isValidGo(text string) bool {
	_, err := parser.ParseFile(token.NewFileSet(), "", text, 0)
	return err == nil
}

func funcPrelude(b block) string {
	for _, f := range funcPreludes {
		if b.page == f.page && strings.Contains(b.text, "func "+f.name+"(") {
			return f.code
		}
	}
	return ""
}

func frameworkPrelude(text string) string {
	for _, f := range frameworks {
		if usesPackage(text, f.name) {
			return f.code
		}
	}
	return ""
}

func usesPackage(text, pkg string) bool {
	return regexp.MustCompile(`\b` + pkg + `\.[A-Z]`).MatchString(text)
}

// addHeader adds the package clause and the imports.
func addHeader(pkg, text string) (string, error) {
	var head strings.Builder
	fmt.Fprintf(&head, "package %s\n\nimport (\n", pkg)
	for name, path := range importsOf(text) {
		if usesPackage(text, name) {
			fmt.Fprintf(&head, "\t%s %q\n", name, path)
		}
	}
	head.WriteString(")\n")
	return head.String() + text, nil
}

// declaredVariables returns the top-level variables of body. A fragment need not use them.
func declaredVariables(body *ast.BlockStmt) []string {
	var all []string
	add := func(names ...*ast.Ident) {
		for _, n := range names {
			if n.Name != "_" && !slices.Contains(all, n.Name) {
				all = append(all, n.Name)
			}
		}
	}
	for _, stmt := range body.List {
		switch s := stmt.(type) {
		case *ast.AssignStmt:
			if s.Tok != token.DEFINE {
				continue
			}
			for _, left := range s.Lhs {
				if name, ok := left.(*ast.Ident); ok {
					add(name)
				}
			}
		case *ast.DeclStmt:
			if decl, ok := s.Decl.(*ast.GenDecl); ok && decl.Tok == token.VAR {
				for _, spec := range decl.Specs {
					add(spec.(*ast.ValueSpec).Names...)
				}
			}
		}
	}
	return all
}
