package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/latchkit/latchkit/examples/internal/demo/link"
	"github.com/latchkit/latchkit/examples/internal/demo/spantree"
)

// demonstration sends payments to the servers, and prints the responses and spans.
type demonstration struct {
	out     io.Writer
	orders  *orders
	servers []server
	spans   *tracetest.SpanRecorder
}

func (d demonstration) run(ctx context.Context, network *link.Link) error {
	fmt.Fprintln(d.out, "Each framework in turn pays order 42, and the other two are called meanwhile. Each row begins with unpaid orders.")
	fmt.Fprintln(d.out, "\nRedis is up.")
	traces, err := d.takeTurns(ctx)
	if err != nil {
		return err
	}
	if err := d.printTraces(ctx, traces); err != nil {
		return err
	}

	network.SetDown(true)
	defer network.SetDown(false)

	// The first request of an outage opens the breaker. If it gets 503 before that, a client retries.
	first := d.servers[0]
	if err := await(ctx, "a payment without Redis", func() bool { return first.pay(ctx, customer, "41") == first.paid }); err != nil {
		return err
	}

	fmt.Fprintln(d.out, "\nRedis is unreachable.")
	if traces, err = d.takeTurns(ctx); err != nil {
		return err
	}
	return d.printTraces(ctx, traces[:1])
}

// takeTurns prints a row for each server's turn, and returns the traces of the payments of order 42.
func (d demonstration) takeTurns(ctx context.Context) ([]trace.TraceID, error) {
	var traces []trace.TraceID
	var unexpected error

	table := tabwriter.NewWriter(d.out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "  order 42\torder 42 meanwhile\torder 43 meanwhile")
	for _, holder := range d.servers {
		t := d.takeTurn(ctx, holder)
		fmt.Fprintf(table, "  %s\t%s\t%s\n", t.payment, strings.Join(t.duplicates, ", "), strings.Join(t.others, ", "))
		traces, unexpected = append(traces, t.trace), cmp.Or(unexpected, t.unexpected)
	}
	return traces, errors.Join(table.Flush(), d.orders.checkOverlap(), unexpected)
}

// A turn has the results of one payment of order 42, and of the requests that were sent while it ran.
type turn struct {
	payment            string
	duplicates, others []string
	trace              trace.TraceID
	unexpected         error // describes the first result that a working lock would not give
}

func (d demonstration) takeTurn(ctx context.Context, holder server) (t turn) {
	record := func(s server, order, got, want string) string {
		if got != want && t.unexpected == nil {
			t.unexpected = fmt.Errorf("in the turn of %s, order %s got %s from %s, want %s", holder.name, order, got, s.name, want)
		}
		return s.name + " " + got
	}

	// The holder's payment waits in its handler until resume is closed.
	charging, resume, result := make(chan trace.TraceID, 1), make(chan struct{}), make(chan string, 1)
	d.orders.reset(func(ctx context.Context) {
		charging <- trace.SpanContextFromContext(ctx).TraceID()
		<-resume
	})
	go func() { result <- holder.pay(ctx, customer, "42") }()

	select {
	case t.trace = <-charging:
	case early := <-result:
		close(resume)
		t.payment = record(holder, "42", early, "it to wait in its handler")
		return t
	}

	for _, s := range d.servers {
		if s.name != holder.name {
			t.duplicates = append(t.duplicates, record(s, "42", s.pay(ctx, customer, "42"), s.busy))
			t.others = append(t.others, record(s, "43", s.pay(ctx, customer, "43"), s.paid))
		}
	}
	close(resume)
	t.payment = record(holder, "42", <-result, holder.paid)
	return t
}

// printTraces prints the traces of the servers' turns. A request's span can end after the client has
// its response, so it waits for that span.
func (d demonstration) printTraces(ctx context.Context, traces []trace.TraceID) error {
	for i, id := range traces {
		var spans []sdktrace.ReadOnlySpan
		err := await(ctx, "the span of a request", func() bool {
			spans = slices.DeleteFunc(d.spans.Ended(), func(s sdktrace.ReadOnlySpan) bool { return s.SpanContext().TraceID() != id })
			return slices.ContainsFunc(spans, func(s sdktrace.ReadOnlySpan) bool { return s.SpanKind() == trace.SpanKindServer })
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(d.out, "\nThe payment through %s:", d.servers[i].name)
		spantree.Print(d.out, spans)
	}
	return nil
}

// await calls isDone until it returns true, for a minute at most.
func await(ctx context.Context, what string, isDone func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	for !isDone() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", what, ctx.Err())
		}
	}
	return nil
}
