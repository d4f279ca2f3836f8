package main

import (
	"crypto/rand"
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/pglock"
)

const (
	collisionWork     = 10 * time.Millisecond
	collisionDistance = time.Millisecond
)

// collisions reports how long the later of two requests for one key waits, on Redis and on PostgreSQL.
func (b *bench) collisions() {
	redisAddr, _ := b.startRedis()
	redisAddr = b.startProxy(redisAddr, collisionDistance)
	dsn := postgresURL(b.startProxy(b.startPostgres(pglock.Schema()).addr, collisionDistance))

	candidates := []string{onRedisName, onPostgresName}
	pairs := map[string]*instancePair{
		onRedisName:    startPair(func() *core.Locks { return newLocks(redisAddr) }),
		onPostgresName: startPair(func() *core.Locks { return newPostgresLocks(dsn) }),
	}
	for _, pair := range pairs {
		defer pair.close()
		pair.measure(4) // opens the connections
	}

	r := b.compare("collision", candidates, func(name string, _ int) sample { return pairs[name].measure(25) })
	b.table(cells("Two requests collide, backend 1 ms away", onRedisName, onPostgresName, "difference"),
		append(r.row("median wait of the second, ms", candidates, sample.p50), number(r.difference(onPostgresName, onRedisName, sample.p50))))
}

// instancePair is two instances of a service whose requests wait for their lock.
type instancePair struct {
	instances [2]service
	started   chan time.Time // when each handler began, in that order
}

func startPair(open func() *core.Locks) *instancePair {
	p := &instancePair{started: make(chan time.Time, 2)}
	for i := range p.instances {
		s := &p.instances[i]
		s.locks = open()

		lock := ginlock.ByParam("order", ginlock.WithLocker(s.locks), ginlock.WithAcquire(core.WithWait(10*time.Second)))
		work := func(*gin.Context) {
			p.started <- time.Now()
			sleepExactly(collisionWork)
		}
		r := newGin()
		r.POST(lockRoute.path+":order", lock, work, s.respond)
		s.serve(r)
	}
	return p
}

// measure sends a request for a new order to both instances at once, again and again. The sample's
// latency is the time until the second handler began.
func (p *instancePair) measure(collisions int64) sample {
	var wait histogram
	finish := startSample(nil)
	for range collisions {
		var running sync.WaitGroup
		order, sent := rand.Text(), time.Now()
		for i := range p.instances {
			running.Go(func() { checkStatus(p.instances[i].post(lockRoute, order), http.StatusCreated) })
		}
		running.Wait()

		<-p.started
		wait.add((<-p.started).Sub(sent))
	}

	s := finish(collisions)
	s.Latency = wait
	return s
}

func (p *instancePair) close() {
	for i := range p.instances {
		p.instances[i].close()
	}
}
