package main

import (
	"fmt"
	"os"
	"time"

	"github.com/latchkit/latchkit/examples/internal/demo"
)

// A pool is a set of worker processes.
type pool struct {
	workers map[string]*worker
	events  chan event
}

// An event is one line of output of a worker.
type event struct {
	worker string
	at     time.Time
	kind   string
	number int64
}

type worker struct {
	process *demo.Process
	drained chan struct{} // closed at the end of its output
}

// startPool starts a worker for each name. The caller must stop the pool, even after an error.
func startPool(redisAddr string, names ...string) (*pool, error) {
	night := time.Now().UTC().Format(time.DateOnly)
	p := &pool{workers: map[string]*worker{}, events: make(chan event, 1024)} // more than one run produces

	for _, name := range names {
		process, err := demo.Start(redisAddr, fmt.Sprintf("scheduler:%d:", os.Getpid()), night)
		if err != nil {
			return p, err
		}
		w := &worker{process, make(chan struct{})}
		p.workers[name] = w
		go func() {
			defer close(w.drained)
			for line, err := process.Line(); err == nil; line, err = process.Line() {
				p.events <- parseEvent(name, line)
			}
		}()
	}
	return p, nil
}

// parseEvent parses a line that has a word and a number. Any other line is the text of an error.
func parseEvent(name, line string) event {
	e := event{worker: name, at: time.Now()}
	if n, err := fmt.Sscanf(line, "%s %d", &e.kind, &e.number); n < 2 || err != nil {
		e.kind = line
	}
	return e
}

// kill sends a worker SIGKILL. When it returns, all output of the worker is in events.
func (p *pool) kill(name string) {
	w := p.workers[name]
	delete(p.workers, name)
	w.process.Kill()
	<-w.drained
}

// stop stops all workers and waits for them.
func (p *pool) stop() {
	for _, w := range p.workers {
		_ = w.process.Stop()
		<-w.drained
	}
}
