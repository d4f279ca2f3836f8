package redisstore

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// request is what one method of the store asks, in one trip or more.
type request struct {
	ctx      context.Context // for its values: it does not end
	deadline time.Time       // it has to be answered by then
	action   action
	keys     lockKeys
	counter  string // the name of its fence counter
	value    string // the value of the hold
	fence    int64  // the last under it
	ttl      int64  // in ms; for a release, of what is kept
	args     []any  // what else its action is given

	batch      batch
	redirected bool // a Cluster's client is to find the server
	last       bool // it is not sent again, and has all the time that is left: far away a new connection takes longer than sendLimit
	replyLost  bool // a reply was: what it would have answered may have been carried out, or may be yet
	keySet     bool // it has taken the key, though it may fail yet
	large      bool // it travels alone: others would be late with it, and lost if the server breaks off at its size

	wait  time.Duration        // for replicas; such a request travels alone as well
	check func() []redis.Cmder // makes what is to be carried out at the end of the trip, once for all who ask for it; mostly nil

	commands, checks []redis.Cmder // of its latest trip, with their replies
	index, batchSize int           // where it stands among how many who share these commands
}

func newRequest(ctx context.Context, key driver.Key) *request {
	return &request{ctx: ctx, deadline: time.Now().Add(driver.TripLimit - 10*time.Millisecond), keys: keysOf(key)}
}

// action adds the commands for a batch of requests to a pipeline.
type action interface {
	add(pipeline []redis.Cmder, requests []*request) []redis.Cmder
}

// batch says with whom of its trip a request shares its commands, which halves the server's work for 128 callers. They are sent in this
// order, so that what the batch of releases frees can be taken in the same trip.
type batch int8

const (
	releases batch = iota - 2
	renewals
	single // with nobody: the zero value
	acquisitions
)

// route finds the server of a key. On a Cluster that is the master that the client names, as long as it serves the key; else the
// client as a whole finds the way, slower.
type router struct {
	unusable       error // why the client cannot be used
	any            *node
	cluster        clusterClient // nil on one server
	loaded         atomic.Bool   // the client knows the slots, so that it names masters at once
	reloads        atomic.Bool   // it is learning them anew, or has just done so
	counterPerSlot atomic.Bool   // each slot has a fence counter of its own, and no command has keys of two
	counterKnown   atomic.Bool   // a script has shown whether that has to be
	masters        sync.Map      // the *node of each *redis.Client that it has named: those of servers long gone take some KB each
}

// clusterClient is a *redis.ClusterClient, or what embeds one.
type clusterClient interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
	ForEachMaster(ctx context.Context, fn func(context.Context, *redis.Client) error) error
}

// to says which client it is, or returns why that one will not do.
func (rt *router) to(rdb redis.UniversalClient) error {
	if v := reflect.ValueOf(rdb); rdb == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return fmt.Errorf("%w: no Redis client was given, but nil", driver.ErrInvalidOption)
	}
	if _, ring := rdb.(interface{ GetShardClients() []*redis.Client }); ring {
		return fmt.Errorf("%w: %T moves keys from a server that is away for a moment, so two could hold one; allowed is a client of "+
			"one server, a Sentinel set or a Cluster", driver.ErrInvalidOption, rdb)
	}
	rt.any = newNode(rdb)
	rt.cluster, _ = rdb.(clusterClient)
	rt.counterPerSlot.Store(rt.cluster != nil)
	return nil
}

// mostSends is how often the same is sent at most while no reply comes.
const maxSends = 4

// slotPause is for a slot to move on, or for the client to learn where it is: it does so in the background, and does not say when.
const redirectBackoff = 20 * time.Millisecond

// send has r's server carry it out: its commands have their replies then. It is sent again when none come. That does no harm: an
// owner who has the key already is granted it again.
func (rt *router) send(r *request) error {
	if rt.unusable != nil { // nobody has asked Check
		return rt.unusable
	}
	if rt.cluster != nil && !rt.loaded.Load() {
		if err := rt.load(r); err != nil {
			return err
		}
	}
	for sends := 1; ; sends++ {
		r.last = sends == maxSends || time.Until(r.deadline) < 2*(replyTimeout+sendSlack)
		r.counter = r.keys.counter(rt.counterPerSlot.Load())
		err := rt.node(r).send(r)
		if err != nil && rt.cluster != nil {
			rt.reload()
			if unsent(err) { // else a master that is long dead is dialed up to four times more, for 400 ms each
				time.Sleep(min(redirectBackoff, time.Until(r.deadline)))
			}
		}
		if !isReplyLost(err) || r.last || time.Until(r.deadline) < sendSlack {
			return err
		}
	}
}

// one is send for an action of one command, whose error it returns. Where another server of a Cluster may have the key, it is asked.
func (rt *router) execute(r *request) error {
	err := rt.send(r)
	if err == nil {
		err = r.commands[0].Err()
	}
	if err != nil && strings.Contains(err.Error(), "to access a non local key") { // a script, in its midst
		r.replyLost, err = true, errSlotMigrating
	}
	switch {
	case err == nil, hasErrorPrefix(err, "NOSCRIPT"):
	case isCrossSlot(err) && r.counter != r.keys.counter(true): // a Cluster, which its client does not know
		rt.counterPerSlot.Store(true)
		return rt.execute(r)
	case isReply(err) && r.batchSize > 1 && !hasErrorPrefix(err, refusals...): // perhaps because of another's key; a script has freed nothing then
		r.batch = single
		return rt.execute(r)
	case rt.mayHaveMoved(err) && !r.redirected && r.wait == 0, r.redirected && isRedirect(err) && time.Now().Before(r.deadline):
		if r.redirected {
			time.Sleep(redirectBackoff)
		}
		r.redirected = true
		again := rt.execute(r)
		if isRedirect(err) && !isReply(again) { // the client has followed the slot in vain, which says nothing of the server that has answered
			return serverError(err.Error() + ", then: " + again.Error())
		}
		return again
	case rt.mayHaveMoved(err):
		rt.reload() // for whoever asks next
	}
	return err
}

// do is one for a command as it is.
func (rt *router) do(r *request, command redis.Cmder) error {
	r.action = verbatim{command}
	return rt.execute(r)
}

type verbatim struct{ command redis.Cmder }

func (v verbatim) add(pipeline []redis.Cmder, _ []*request) []redis.Cmder {
	return append(pipeline, v.command)
}

// strayed tells whether a server has failed with err such that another one of its Cluster may have the key now.
func (rt *router) mayHaveMoved(err error) bool {
	return rt.cluster != nil && (isRedirect(err) || hasErrorPrefix(err, "CLUSTERDOWN", "READONLY") || unsent(err) || errors.Is(err, redis.ErrClosed))
}

// node returns the server to ask.
func (rt *router) node(r *request) *node {
	master := rt.master(r.keys)
	if master == nil || r.redirected {
		return rt.any
	}
	n, known := rt.masters.Load(master)
	if !known {
		n, _ = rt.masters.LoadOrStore(master, newNode(master))
	}
	return n.(*node)
}

// master returns the client of the one server of a Cluster that has the key; nil when that is not known, or there is one server only.
func (rt *router) master(keys lockKeys) *redis.Client {
	if rt.cluster == nil || !rt.loaded.Load() {
		return nil
	}
	master, err := rt.cluster.MasterForKey(context.Background(), keys.lock)
	if err != nil {
		return nil
	}
	return master
}
