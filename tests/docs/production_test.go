package docs

import (
	"context"
	"database/sql"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/tracing/otlptest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
	"github.com/latchkit/latchkit/sqllock"
)

// The keys of the two payments that are in flight at each shutdown, and that of the leader.
const (
	httpOrder     = "order:42"
	httpSubmitted = `user\:ada:Idempotency-Key\:k1`
	grpcOrder     = "order:7"
	jobsKey       = "jobs"
)

// checkedKeys is the number of locks that the start-up check takes.
const checkedKeys = 20

// Payments in flight finish, their responses are stored, their locks are free and their spans are sent.
func TestProduction_Shutdown(t *testing.T) {
	t.Parallel()
	// The start-up check has the name of its engine.
	for variant, checkName := range map[string]string{
		"postgres": "unnamed", "redis": "unnamed", "postgresfallback": "jobs", "redisfallback": "jobs",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, variant)
			httpStatus, grpcCode := d.shutDownDuringPayments()
			if httpStatus != http.StatusCreated || grpcCode != codes.OK {
				t.Errorf("the payments in flight got %d and %v, want 201 and OK", httpStatus, grpcCode)
			}
			d.wantStoredAndReleased()
			want := append(slices.Repeat([]string{checkName}, checkedKeys), "idempotency", "jobs", "order", "order")
			slices.Sort(want)
			if got := d.releaseSpans(); !slices.Equal(got, want) {
				t.Errorf("the collector has the releases %q, want %q", got, want)
			}

			d.started.Clear()
			d.start()
			retry := postPayment(t, d.httpAddr, "42", "k1")
			if _, ran := d.started.Load(httpOrder); retry != http.StatusCreated || ran {
				t.Errorf("a retry on the next instance got %d, and the handler ran: %v; want the stored 201", retry, ran)
			}
		})
	}
}

func TestProduction_ClosingTheEngineFirstFailsRequests(t *testing.T) {
	t.Parallel()
	httpStatus, grpcCode := newDeployment(t, "enginefirst").shutDownDuringPayments()
	if httpStatus == http.StatusCreated || grpcCode == codes.OK {
		t.Errorf("the payments in flight got %d and %v, want both to fail", httpStatus, grpcCode)
	}
}

func TestProduction_StoppingTheTracerFirstLosesSpans(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "tracerfirst")
	d.shutDownDuringPayments()
	if got := d.releaseSpans(); !slices.Equal(got, slices.Repeat([]string{"unnamed"}, checkedKeys)) {
		t.Errorf("the collector has the releases %q, want only those of the start-up check", got)
	}
}

func TestProduction_ShutdownWithASilentCollector(t *testing.T) {
	t.Parallel()
	collector, err := net.Listen("tcp", "127.0.0.1:0") // it accepts no connection
	must(t, err)
	defer collector.Close()

	service := newDeployment(t, "postgres").start("OTEL_EXPORTER_OTLP_ENDPOINT=http://" + collector.Addr().String())
	service.terminate(t)
	service.wait(t)
	if out, want := service.out.String(), "stop the tracer: context deadline exceeded"; !strings.Contains(out, want) {
		t.Errorf("the service printed %q, want %q", out, want)
	}
}

// Open streams use up the time of both servers. Payments that finish after that are still stored.
func TestProduction_ShutdownWithOpenStreams(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "postgres")
	service := d.start("DOC_GRACE=10ms")

	defer d.openStream().Close()
	watch, err := grpc_health_v1.NewHealthClient(d.conn).Watch(t.Context(), new(grpc_health_v1.HealthCheckRequest))
	must(t, err)
	_, err = watch.Recv()
	must(t, err)

	results := d.beginPayments()
	service.terminate(t)
	service.wait(t)
	results()
	d.wantStoredAndReleased()
}

// The loop sweeps at its start, because an instance may not live for ten minutes.
func TestProduction_Sweeps(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "postgres")
	d.exec(sqllock.Postgres.Schema())
	d.exec(`INSERT INTO latchkit (id, expires) VALUES ('old', now() - interval '1 hour'), ('new', now() + interval '1 hour')`)

	service := d.start()
	testwait.Until(t, "the expired record alone to be swept", func() bool {
		var left string
		err := d.db.QueryRowContext(t.Context(), `SELECT string_agg(encode(id, 'escape'), ' ') FROM latchkit`).Scan(&left)
		return err == nil && left == "new"
	})

	service.terminate(t)
	service.wait(t)
	if out := service.out.String(); out != "" {
		t.Errorf("an idle service printed %q, want every step of its shutdown to succeed", out)
	}
}

// During an outage payments go on and jobs do not, and the shutdown stores the responses once Redis is back.
func TestProduction_FallbackThroughAnOutage(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "redisfallback")
	close(d.finish)
	leader, err := d.locks.Acquire(t.Context(), jobsKey) // another instance
	must(t, err)
	service := d.start()
	d.redis.Kill()

	for _, isRetry := range []bool{false, true} {
		d.started.Delete(httpOrder)
		status := postPayment(t, d.httpAddr, "42", "k1")
		if _, ran := d.started.Load(httpOrder); status != http.StatusCreated || ran == isRetry {
			t.Fatalf("a payment in the outage (a retry: %v) got %d, and the handler ran: %v; want 201, and one run in all", isRetry, status, ran)
		}
	}

	isLeading := func() bool { _, ok := d.started.Load(jobsKey); return ok }
	testwait.Until(t, "the standby to notice the outage", func() bool {
		return isLeading() || strings.Contains(service.out.String(), "work is waiting")
	})
	service.terminate(t)
	d.awaitStoppedListening()
	if isLeading() {
		t.Error("the standby has run the jobs during the outage")
	}

	d.redis.Restart()
	service.wait(t)
	_ = leader.Release(t.Context()) // Redis has lost it
	var info core.Info
	testwait.Until(t, "the test's engine to reach Redis", func() bool {
		info, err = d.locks.Inspect(t.Context(), httpSubmitted)
		return err == nil
	})
	if out := service.out.String(); !info.Completed || strings.Contains(out, "stop the engine") {
		t.Errorf("the payment is %+v after the shutdown, want it stored without an error. The service printed:\n%s", info, out)
	}
}

func TestProduction_ShutdownDuringAnOutageFails(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "redisfallback")
	close(d.finish)
	leader, err := d.locks.Acquire(t.Context(), jobsKey) // another instance, so that only the response is pending
	must(t, err)
	service := d.start()
	d.redis.Kill()
	if status := postPayment(t, d.httpAddr, "42", "k1"); status != http.StatusCreated {
		t.Fatalf("a payment in the outage got %d, want 201", status)
	}

	service.terminate(t)
	service.waitForStatus(t, 1)
	if out := service.out.String(); !regexp.MustCompile("stop the engine: .*not yet stored").MatchString(out) {
		t.Errorf("the service printed %q, want the error of Close", out)
	}
	if got := d.releaseSpans(); !slices.Contains(got, "order") {
		t.Errorf("the collector has the releases %q, want that of the order among them", got)
	}
	d.redis.Restart()
	_ = leader.Release(t.Context()) // Redis has lost it
}

func TestProduction_RedisWithAPassword(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, "redisfallback")
	close(d.finish)
	must(t, d.redis.Client().ConfigSet(t.Context(), "requirepass", "secret%").Err())
	withPassword := func(password string) string { return "REDIS_URL=redis://:" + password + "@" + d.redis.Addr() }

	for setting, want := range map[string]string{
		withPassword("old-secret"): "WRONGPASS",
		withPassword("secret%"):    "REDIS_URL is missing or invalid",
		"REDIS_URL=":               "REDIS_URL is missing or invalid",
	} {
		if out, err := d.runToEnd(d.variant, setting); err == nil || !strings.Contains(out, want) || strings.Contains(out, "secret") {
			t.Errorf("%s: the service ended with %v and printed %q, want a failure with %q and without the password", setting, err, out, want)
		}
	}

	service := d.start(withPassword("secret%25"))
	if status := postPayment(t, d.httpAddr, "42", "k1"); status != http.StatusCreated {
		t.Errorf("a payment got %d, want 201", status)
	}
	service.terminate(t)
	service.wait(t)
}

func TestProduction_RedisWithTLS(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the service gets its root certificate from SSL_CERT_FILE, which Go ignores on macOS and Windows")
	}
	t.Parallel()
	d := newDeployment(t, "redisfallback")
	close(d.finish)
	cert := redistest.NewCertificate(t)
	withTLS := "REDIS_URL=rediss://" + d.redis.TLSProxy(t, cert).Addr()

	if out, err := d.runToEnd(d.variant, withTLS); err == nil || !strings.Contains(out, "unknown authority") {
		t.Errorf("the service ended with %v and printed %q, want a failure that names the untrusted certificate", err, out)
	}

	certFile, _ := cert.Files()
	service := d.start(withTLS, "SSL_CERT_FILE="+certFile)

	// The fallback would grant this key, so a refusal shows that the service has reached Redis.
	holder, err := d.locks.Acquire(t.Context(), httpOrder)
	must(t, err)
	if status := postPayment(t, d.httpAddr, "42", "k1"); status != http.StatusConflict {
		t.Errorf("a payment of a locked order got %d, want 409", status)
	}
	must(t, holder.Release(t.Context()))
	if status := postPayment(t, d.httpAddr, "42", "k2"); status != http.StatusCreated {
		t.Errorf("a payment got %d, want 201", status)
	}
	service.terminate(t)
	service.wait(t)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func productionBlock(t *testing.T, text string) block {
	t.Helper()
	b, err := findBlock("docs/production.md", text)
	must(t, err)
	return b
}

// buildProduction builds the page's program for each backend, with and without a fallback, in two
// wrong orders, without WaitIdle, with the payment of docs/fallback.md, and with the consumer of docs/jobs.md.
func buildProduction(t *testing.T) string {
	t.Helper()
	service, _, err := splice("service.go", readText(t, "tests/docs/testdata/production/service.go"))
	must(t, err)
	wirings, _, err := splice("wirings.go", readText(t, "tests/docs/testdata/production/wirings.go"))
	must(t, err)

	replace := func(text, pattern, replacement string) string {
		found := regexp.MustCompile(pattern)
		if !found.MatchString(text) {
			t.Fatalf("nothing in the program matches %s", pattern)
		}
		return found.ReplaceAllString(text, replacement)
	}
	wirings = replace(wirings, `10\*time\.Second`, "grace($0)") // the limit of TimeoutHandler
	onPostgres := productionBlock(t, "func main()").text
	redisBackend, engines, _ := strings.Cut(productionBlock(t, "core.Redis(").text, "\n\n")
	withRedis := func(main string) string {
		main = replace(main, `// The backend\.\n(.+\n)+`, redisBackend+"\n")
		return replace(main, module+"/pglock", "github.com/redis/go-redis/v9")
	}
	withFallback := replace(onPostgres, `(?s)// The engine\..*core\.SetDefault\([^\n]*\n`, engines)
	withFallback = replace(withFallback, `import \(`, `import ("`+module+`/fallback"`)
	stopFirst := func(step string) string {
		return replace(onPostgres, `(?s)(\t// 1\. .*)(\t// `+step+`\. .*?\n)(\n|\treturn err\n)`, "$2$1$3")
	}

	toTest := strings.NewReplacer(`"`+docListen+`"`, "docListen", `":9090"`, "docGRPC",
		`":9464"`, "docMetrics", `:9465"`, `"+docDebugPort`, "15*time.Second", "grace(15*time.Second)",
		"15 * time.Second", "grace(15*time.Second)", "locks.WaitIdle", "reportTimeUp(locks.WaitIdle)",
		"3*time.Second, waitFor(workers", "workerGrace(3*time.Second), waitFor(workers",
		"Handler: newRouter(db)", "Handler: selectRouter(db), Protocols: serverProtocols()")
	variants := map[string]map[string]string{}
	for name, main := range map[string]string{
		"postgres": onPostgres, "postgresfallback": withFallback,
		"redis": withRedis(onPostgres), "redisfallback": withRedis(withFallback),
		"enginefirst": stopFirst("3"), "tracerfirst": stopFirst("4"),
		"nowaitidle": replace(onPostgres, `(locks|jobLocks)\.WaitIdle`, "func(context.Context) error { return nil }"),
	} {
		variants[name] = map[string]string{"main.go": toTest.Replace(main), "service.go": service, "wirings.go": wirings}
	}
	variants["redisselling"] = maps.Clone(variants["redisfallback"])
	variants["redisselling"]["service.go"] = sellThroughOutages(t, service)
	variants["postgresconsumer"] = withConsumer(t, variants["postgres"])
	variants["redisconsumer"] = withConsumer(t, variants["redisfallback"])
	return buildVariants(t, "production", variants)
}

// A deployment is the servers around the program.
type deployment struct {
	t                      *testing.T
	variant                string
	env                    []string
	httpAddr, grpcAddr     string
	metricsAddr, debugPort string
	conn                   *grpc.ClientConn

	url       string
	db        *sql.DB
	redis     *redistest.Server // nil unless it is the backend
	locks     *core.Locks       // another engine on the program's backend
	collector *otlptest.Receiver

	started sync.Map      // the keys whose work has begun
	finish  chan struct{} // closing it ends the work of the payments
	endless sync.Map      // the keys whose work runs until it is canceled, like that of jobsKey
}

func newDeployment(t *testing.T, variant string) *deployment {
	t.Helper()
	d := &deployment{
		t: t, variant: variant, httpAddr: "127.0.0.1" + freePort(t), grpcAddr: "127.0.0.1" + freePort(t),
		metricsAddr: "127.0.0.1" + freePort(t), debugPort: freePort(t),
		url: startPostgres(t), collector: otlptest.Start(t), finish: make(chan struct{}),
	}
	work := httptest.NewServer(http.HandlerFunc(d.serveWork))
	t.Cleanup(work.Close)
	d.env = []string{
		"DATABASE_URL=" + d.url, "OTEL_EXPORTER_OTLP_ENDPOINT=http://" + d.collector.Addr,
		"DOC_LISTEN=" + d.httpAddr, "DOC_GRPC=" + d.grpcAddr, "DOC_WORK=" + work.URL,
		"DOC_METRICS=" + d.metricsAddr, "DOC_DEBUG_PORT=" + d.debugPort,
	}

	var err error
	d.db, err = sql.Open("pgx", d.url)
	must(t, err)
	t.Cleanup(func() { _ = d.db.Close() })
	d.conn, err = grpc.NewClient(d.grpcAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { _ = d.conn.Close() })

	if strings.HasPrefix(variant, "redis") {
		d.redis = redistest.Start(t)
		addr := d.redis.Addr()
		d.env, d.locks = append(d.env, "REDIS_URL=redis://"+addr), newShopLocks(t, addr)
		return d
	}
	d.locks, err = core.New(pglock.Backend("pgx", d.url), core.WithPrefix("shop:lock:"))
	must(t, err)
	t.Cleanup(func() { _ = d.locks.Close(context.Background()) })
	return d
}

// serveWork is the other end of the program's function work. A job runs until it is canceled.
func (d *deployment) serveWork(_ http.ResponseWriter, r *http.Request) {
	key, finish := strings.TrimPrefix(r.URL.Path, "/"), d.finish
	if _, isEndless := d.endless.Load(key); isEndless || key == jobsKey {
		finish = nil
	}
	d.started.Store(key, true)
	select {
	case <-finish:
	case <-r.Context().Done():
	}
}

func (d *deployment) exec(statement string) {
	d.t.Helper()
	_, err := d.db.ExecContext(d.t.Context(), statement)
	must(d.t, err)
}

// start runs an instance. env overrides the deployment's settings.
func (d *deployment) start(env ...string) process {
	d.t.Helper()
	return startService(d.t, d.httpAddr, exec.Command(buildProduction(d.t), d.variant), slices.Concat(d.env, env)...)
}

// runToEnd runs an instance that exits by itself, and returns what it has printed.
func (d *deployment) runToEnd(variant string, env ...string) (string, error) {
	d.t.Helper()
	program := buildProduction(d.t)
	ctx, cancel := context.WithTimeout(d.t.Context(), testTimeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, program, variant)
	cmd.Env = slices.Concat(os.Environ(), d.env, env)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// beginPayments returns when a payment over HTTP, one over gRPC and the job are running.
func (d *deployment) beginPayments() (results func() (int, codes.Code)) {
	httpStatus, grpcCode := make(chan int, 1), make(chan codes.Code, 1)
	go func() { httpStatus <- postPayment(d.t, d.httpAddr, "42", "k1") }()
	go func() {
		ctx := metadata.AppendToOutgoingContext(d.t.Context(), "order", "7")
		grpcCode <- status.Code(d.conn.Invoke(ctx, "/shop.Orders/Pay", new(emptypb.Empty), new(emptypb.Empty)))
	}()

	d.awaitWork(httpOrder, grpcOrder, jobsKey)
	return func() (int, codes.Code) { return <-httpStatus, <-grpcCode }
}

// awaitWork returns when the work under each key has begun.
func (d *deployment) awaitWork(keys ...string) {
	for _, key := range keys {
		testwait.Until(d.t, "the work under "+key, func() bool { _, ok := d.started.Load(key); return ok })
	}
}

// shutDownDuringPayments runs an instance, and lets its payments finish only after it has stopped listening.
func (d *deployment) shutDownDuringPayments() (int, codes.Code) {
	service := d.start()
	results := d.beginPayments()
	service.terminate(d.t)
	d.awaitStoppedListening()

	close(d.finish)
	service.wait(d.t)
	return results()
}

func (d *deployment) awaitStoppedListening() {
	for _, addr := range []string{d.httpAddr, d.grpcAddr} {
		testwait.Until(d.t, addr+" to refuse connections", func() bool {
			conn, err := net.Dial("tcp", addr)
			if err == nil {
				_ = conn.Close()
			}
			return err != nil
		})
	}
}

// awaitStoppedLeading returns when step 2 of the shutdown has begun.
func (d *deployment) awaitStoppedLeading() {
	testwait.Until(d.t, "the leader to stop", func() bool { return d.isFree(jobsKey) })
}

// isFree reports whether key is neither held nor completed.
func (d *deployment) isFree(key string) bool {
	info, err := d.locks.Inspect(d.t.Context(), key)
	return err == nil && !info.Held && !info.Completed
}

// openStream begins an HTTP response that keeps the server's Shutdown waiting until it is closed.
func (d *deployment) openStream() io.Closer {
	d.t.Helper()
	req, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, "http://"+d.httpAddr+"/stream", nil)
	must(d.t, err)
	stream, err := http.DefaultClient.Do(req)
	must(d.t, err)
	return stream.Body
}

// wantQuietExit sends SIGTERM, after which service must exit with success and without a line in its log.
func (d *deployment) wantQuietExit(service process) {
	d.t.Helper()
	service.terminate(d.t)
	testwait.Until(d.t, "the service to exit", service.hasEnded)
	service.wait(d.t)
	if out := service.out.String(); out != "" {
		d.t.Errorf("the service printed %q, want nothing", out)
	}
}

func (d *deployment) wantStoredAndReleased() {
	d.t.Helper()
	for key, isStored := range map[string]bool{httpSubmitted: true, grpcOrder: true, httpOrder: false, jobsKey: false} {
		info, err := d.locks.Inspect(d.t.Context(), key)
		must(d.t, err)
		if info.Completed != isStored || !isStored && info.Held {
			d.t.Errorf("%s is %+v after the shutdown, want it stored: %v, and otherwise free", key, info, isStored)
		}
	}
}

// releaseSpans returns the sorted names of the locks whose release has reached the collector.
func (d *deployment) releaseSpans() (names []string) {
	for _, span := range d.collector.Spans("lock.release") {
		for _, attribute := range span.Attributes {
			if attribute.Key == "latchkit.name" {
				names = append(names, attribute.Value.GetStringValue())
			}
		}
	}
	slices.Sort(names)
	return names
}
