package docs

import (
	"context"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// A paymentCall is a payment of order 42 through a router of testdata/production/wirings.go.
type paymentCall struct {
	wiring, path string
	isHTTP2      bool
	clientStays  bool
}

const (
	routePath   = "/orders/42/pay"
	connectPath = "/shop.Orders/Pay"
)

// outlivingCalls are the payments that http.Server.Shutdown does not wait for.
var outlivingCalls = map[string]paymentCall{
	"gin over HTTP2":     {wiring: "gin", path: routePath, isHTTP2: true},
	"echo over HTTP2":    {wiring: "echo", path: routePath, isHTTP2: true},
	"connect over HTTP2": {wiring: "connect", path: connectPath, isHTTP2: true},
	"TimeoutHandler":     {wiring: "TimeoutHandler", path: routePath},
	"h2c.NewHandler":     {wiring: "h2c.NewHandler", path: connectPath, isHTTP2: true, clientStays: true},
}

var variantsByEngines = map[string]string{"one engine": "postgres", "two engines": "redisfallback"}

func TestProduction_DeploymentChargesOnce(t *testing.T) {
	t.Parallel()
	for engines, variant := range variantsByEngines {
		for name, call := range outlivingCalls {
			t.Run(engines+"/"+name, func(t *testing.T) {
				t.Parallel()
				d := newChargingDeployment(t, variant, call)
				old := d.start()
				d.beginCharge(call)
				old.terminate(t)

				// Without WaitIdle, the engine would be closed as soon as the leader has stopped.
				d.awaitStoppedLeading()
				d.finishAndRetry(old, call)
			})
		}
	}
}

func TestProduction_DeploymentChargesOnceIfShutdownWaits(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]paymentCall{
		"gin over HTTP1":         {wiring: "gin", path: routePath},
		"connect with Protocols": {wiring: "connect", path: connectPath, isHTTP2: true, clientStays: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newChargingDeployment(t, "postgres", call)
			old := d.start()
			status := d.beginCharge(call)
			old.terminate(t)
			d.awaitStoppedListening()

			d.finishAndRetry(old, call)
			if got := <-status; call.clientStays && got != http.StatusOK {
				t.Errorf("the waiting client got %d, want 200", got)
			}
		})
	}
}

// This shows that each of outlivingCalls needs WaitIdle.
func TestProduction_WithoutWaitIdleChargesTwice(t *testing.T) {
	t.Parallel()
	for name, call := range outlivingCalls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newChargingDeployment(t, "nowaitidle", call)
			old := d.start()
			d.beginCharge(call)
			old.terminate(t)
			old.wait(t)

			close(d.finish)
			d.start()
			status := sendPayment(t.Context(), t, d.httpAddr, call)
			if charges, out := d.count("charges"), old.out.String(); status != http.StatusOK || charges != 2 || out != "" {
				t.Errorf("the retry got %d, there are %d charges, and the service printed %q; want 200, 2 and nothing", status, charges, out)
			}
		})
	}
}

// A handler that hangs gets the time of step 1 once, whether or not the server has waited for it.
func TestProduction_ShutdownWithAHungHandler(t *testing.T) {
	t.Parallel()
	timeRanOut := regexp.MustCompile(`stop the last handlers: latchkit: \d locks are still held: context deadline exceeded`)
	for name, clientStays := range map[string]bool{"the client has left": false, "the client is waiting": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			call := paymentCall{wiring: "gin", path: routePath, isHTTP2: true, clientStays: clientStays}
			d := newChargingDeployment(t, "postgres", call)
			service := d.start("DOC_GRACE=2s")
			d.beginCharge(call)
			service.terminate(t)
			service.wait(t)

			out := service.out.String()
			if !timeRanOut.MatchString(out) {
				t.Errorf("the service printed %q, want %q", out, timeRanOut)
			}
			if clientStays && !strings.Contains(out, "the step begins with no time left") {
				t.Errorf("WaitIdle got more time after the server had used it up. The service printed:\n%s", out)
			}
		})
	}
}

// The leader holds a lease. A shutdown that waited for it would take an hour here.
func TestProduction_IdleServiceExitsAtOnce(t *testing.T) {
	t.Parallel()
	for engines, variant := range variantsByEngines {
		t.Run(engines, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, variant)
			service := d.start("DOC_GRACE=1h")
			d.awaitWork(jobsKey)
			d.wantQuietExit(service)
		})
	}
}

// newChargingDeployment returns a deployment with the router of call, in which order 42 is unpaid.
func newChargingDeployment(t *testing.T, variant string, call paymentCall) *deployment {
	t.Helper()
	d := newDeployment(t, variant)
	d.env = append(d.env, "DOC_WIRING="+call.wiring, "DOC_GRACE=1h") // a slow machine must not use up the payment's time
	d.exec(`CREATE TABLE orders AS SELECT '42'::text AS id, false AS paid; CREATE TABLE charges (order_id text)`)
	return d
}

// beginCharge returns when the job is running, and the order is charged but not yet marked as paid.
// By then the client has left, unless it stays.
func (d *deployment) beginCharge(call paymentCall) <-chan int {
	ctx, leave := context.WithCancel(d.t.Context())
	status, ended := make(chan int, 1), make(chan struct{})
	go func() {
		defer close(ended)
		status <- sendPayment(ctx, d.t, d.httpAddr, call)
	}()
	d.t.Cleanup(func() { leave(); <-ended })

	d.awaitWork(httpOrder, jobsKey)
	if !call.clientStays {
		leave()
		<-ended
	}
	return status
}

// finishAndRetry lets the payment finish only once the next instance is up, and retries it there.
func (d *deployment) finishAndRetry(old process, call paymentCall) {
	t := d.t
	t.Helper()
	nextAddr := "127.0.0.1" + freePort(t)
	d.startAnother(nextAddr)
	close(d.finish)
	old.wait(t)

	status := sendPayment(t.Context(), t, nextAddr, call)
	if charges, out := d.count("charges"), old.out.String(); status != http.StatusOK || charges != 1 || out != "" {
		t.Errorf("the retry got %d, there are %d charges, and the service printed %q; want 200, 1 and nothing", status, charges, out)
	}
}

// sendPayment returns the status of call, or 0 if it got no response. The client leaves when ctx ends.
func sendPayment(ctx context.Context, t *testing.T, addr string, call paymentCall) (status int) {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!call.isHTTP2)
	transport.Protocols.SetUnencryptedHTTP2(call.isHTTP2)
	defer transport.CloseIdleConnections()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+call.path, strings.NewReader(`"42"`))
	if err != nil {
		t.Error(err)
		return 0
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", "k1")

	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Log(err)
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}
