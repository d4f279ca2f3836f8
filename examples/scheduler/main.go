// Command scheduler starts three workers with the same jobs. One makes the nightly report, and all
// get the result. One is elected leader; the program kills it, and another takes over.
//
//	go run ./examples/scheduler                        with an embedded Redis
//	go run ./examples/scheduler -redis localhost:6379  with a real server
package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/latchkit/latchkit/examples/internal/demo"
)

const (
	ttl           = 2 * time.Second // how long a dead leader blocks its successor
	jobInterval   = 200 * time.Millisecond
	jobsPerLeader = 5
	timeout       = time.Minute // of the whole program
)

func main() {
	demo.Child(runWorker)
	demo.Main(run)
}

func run(ctx context.Context, out io.Writer, redisAddr string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	workers, err := startPool(redisAddr, "worker1", "worker2", "worker3")
	defer workers.stop()
	if err != nil {
		return err
	}
	s := &observer{out: out, began: time.Now(), events: workers.events, jobs: map[string]int{}}
	return s.run(ctx, workers)
}

// An observer prints the workers' events and checks the guarantees.
type observer struct {
	out    io.Writer
	began  time.Time
	events <-chan event

	report       int64 // the ID of the nightly report
	reportCopies int   // how many workers have it

	leader    string
	since     time.Time
	fence     int64
	last      int64          // the last job's number
	jobs      map[string]int // how many each has run
	violation error          // a broken guarantee
}

// run waits for the report and a leader, kills the leader, and waits for the next one.
func (s *observer) run(ctx context.Context, p *pool) error {
	if err := s.readUntil(ctx, func() bool { return s.reportCopies == len(p.workers) && s.jobs[s.leader] >= jobsPerLeader }); err != nil {
		return err
	}

	killedLeader, killed := s.leader, time.Now()
	s.printf("kill -9 of %s, the leader", killedLeader)
	p.kill(killedLeader)
	if err := s.readUntil(ctx, func() bool { return s.leader != killedLeader && s.jobs[s.leader] >= jobsPerLeader }); err != nil {
		return err
	}

	fmt.Fprintf(s.out, "\n%s took over %.2fs after %s was killed (TTL %v); %d jobs, each run once\n",
		s.leader, s.since.Sub(killed).Seconds(), killedLeader, ttl, s.last)
	return nil
}

// readUntil records events until done reports true.
func (s *observer) readUntil(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case e := <-s.events:
			s.record(e)
		case <-ctx.Done():
			return fmt.Errorf("waiting for the workers: %w", ctx.Err())
		}
		if s.violation != nil {
			return s.violation
		}
	}
	return nil
}

func (s *observer) record(e event) {
	switch e.kind {
	case "makes", "has": // the lines of two workers may come in either order
		if s.report != 0 && e.number != s.report {
			s.violation = fmt.Errorf("the nightly report was made twice: %s %s %d, another %d", e.worker, e.kind, e.number, s.report)
		}
		s.report = e.number
		if e.kind == "has" {
			s.reportCopies++
		}
		s.printf("%s %s the nightly report", e.worker, e.kind)
	case "leads":
		if e.number <= s.fence {
			s.violation = fmt.Errorf("%s leads with fence %d after %d", e.worker, e.number, s.fence)
		}
		s.leader, s.since, s.fence = e.worker, e.at, e.number
		s.printf("%s leads, with fence %d", e.worker, e.number)
	case "job":
		if e.worker != s.leader || e.number <= s.last {
			s.violation = fmt.Errorf("%s ran job %d while %s leads, after job %d", e.worker, e.number, s.leader, s.last)
		}
		s.last = e.number
		s.jobs[e.worker]++
		s.printf("%s runs job %d", e.worker, e.number)
	default:
		s.violation = fmt.Errorf("%s: %s", e.worker, e.kind)
	}
}

func (s *observer) printf(format string, args ...any) {
	fmt.Fprintf(s.out, "%6.2fs  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}
