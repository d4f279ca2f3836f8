package drivertest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

var tests = []struct {
	name string
	test func(s *suite)
}{
	{"Acquire_Retry", acquireRetry},
	{"Acquire_RefusalDescribesHolder", refusalDescribesHolder},
	{"Acquire_Expires", expires},
	{"ExtendNeverShortens", extendNeverShortens},
	{"ExtendCreatesNothing", extendCreatesNothing},
	{"Hold_LastsItsTTL", lastsItsTTL},
	{"Hold_MixedTTLs", mixedTTLs},
	{"OnlyTheOwnerReleasesOrExtends", onlyOwner},
	{"Release_Late", lateRelease},
	{"Release_Completed", completed},
	{"Release_CompletedAfterLoss", completedLate},
	{"Result_BelongsToTheNextHolder", nextHolder},
	{"Result_KeepsItsFingerprint", resultKeepsFingerprint},
	{"FencesExceedWhatWasReported", reportedFences},
	{"Acquire_Contended", contendedAcquire},
	{"AnyBytesAreAKey", anyBytes},
	{"Keys_Prefixes", prefixes},
	{"Keys_ReservedNames", reservedNames},
	{"WatchersAreWoken", watchersAreWoken},
	{"Watch_WakesFirstWaiter", wakesFirstWaiter},
	{"WorksAfterClose", worksAfterClose},
	{"ReadersShareAndWritersDoNot", readersShare},
	{"Shared_WaitingWriterBlocksReaders", waitingWriter},
	{"LimitIsExact", limitIsExact},
	{"KindsExcludeEachOther", kindsExclude},
	{"EachHolderHasItsOwnDeadline", ownDeadlines},
	{"CompletedBesideOtherHolders", completedBeside},
	{"FairIsInOrderOfArrival", fairOrder},
	{"Fair_SkipsDeadWaiters", fairDeadWaiter},
	{"FairKeepsPlacesWhileTheKeyIsHeld", fairPause},
	{"Join", join},
	{"Parked_OneReleaseSucceeds", parkedOneRelease},
	{"Parked_Expires", parkedExpires},
	{"ReplicasOrNoHold", replicas},
	{"Inspect_Holders", inspect},
	{"Inspect_Waiters", inspectWaiters},
	{"ForceReleaseFreesEverything", forceRelease},
}

func acquireRetry(s *suite) {
	h := s.hold("k")
	first := s.acquire(h)
	if again := s.repeatAcquire(h); again.Fence < first.Fence {
		s.Errorf("fence %d, and %d on a retry", first.Fence, again.Fence)
	}
	s.refused(s.hold("k"))
	s.release(h)
	s.release(s.held("k"))
}

func refusalDescribesHolder(s *suite) {
	h := s.hold("k")
	h.Note, h.Fingerprint = `a "note"; with, all: kinds|of\signs`, "print\x00\xff"
	s.acquire(h)
	busy := s.refused(s.hold("k"))
	if busy.Key != "k" || busy.RetryAfter <= long/2 || busy.RetryAfter > long || busy.Note != h.Note ||
		busy.Fingerprint != h.Fingerprint || busy.Completed || busy.Result != nil {
		s.Errorf("the refusal is %+v", busy)
	}
	if strings.Contains(fmt.Sprintf("%+v", busy), h.Owner) {
		s.Error("the refusal contains the owner token")
	}
}

func expires(s *suite) {
	first, second := withTTL(s.hold("k"), short), s.hold("k")
	first.Fingerprint, second.Fingerprint = "first", "second"
	began := time.Now()
	s.acquire(first)
	s.pollUntilGranted(second)
	if took := time.Since(began); took < short {
		s.Errorf("a hold of %v ended after %v", short, took)
	}
	s.want(s.extend(first), driver.ErrTaken)
	s.want(s.end(first, driver.After{}), driver.ErrTaken)
	if busy := s.refused(s.hold("k")); busy.Fingerprint != second.Fingerprint {
		s.Errorf("the refusal has the fingerprint %q, want %q", busy.Fingerprint, second.Fingerprint)
	}
	s.release(second)
}

func extendNeverShortens(s *suite) {
	h := withTTL(s.hold("k"), long/4)
	s.acquire(h)
	for _, ttl := range []time.Duration{long, short} {
		s.want(s.extend(withTTL(h, ttl)), nil)
		if busy := s.refused(s.hold("k")); busy.RetryAfter <= long/2 {
			s.Errorf("extended by %v, %v are left", ttl, busy.RetryAfter)
		}
	}
	s.release(h)
}

func extendCreatesNothing(s *suite) {
	h := s.hold("k")
	s.want(s.extend(h), driver.ErrGone)
	s.acquire(h)
	s.release(h)
	s.want(s.extend(h), driver.ErrGone)
	other := s.held("k")
	s.want(s.extend(h), driver.ErrTaken)
	s.release(other)
}

func lateRelease(s *suite) {
	h := s.hold("k")
	s.want(s.end(h, driver.After{}), driver.ErrGone)
	s.acquire(h)
	s.release(h)
	s.want(s.end(h, driver.After{}), driver.ErrGone)
	s.want(s.end(h, driver.After{Keep: long}), driver.ErrGone)
	other := s.held("k")
	for _, after := range []driver.After{{}, {Keep: long}, {Keep: long, Result: []byte("late"), Late: true}} {
		s.want(s.end(h, after), driver.ErrTaken)
	}
	if busy := s.refused(s.hold("k")); busy.Completed {
		s.Errorf("the refusal is %+v, although the work goes on", busy)
	}
	s.release(other)
	s.release(s.held("k"))
}

func completed(s *suite) {
	h := s.hold("k")
	h.Fingerprint = "print"
	s.acquire(h)
	result := bytes.Repeat([]byte("\x00\xff}{\r\n:|"), 8<<10)
	s.want(s.end(h, driver.After{Keep: long, Result: result}), nil)
	check := func() {
		s.Helper()
		busy := s.refused(s.hold("k"))
		if !busy.Completed || busy.RetryAfter <= long/2 || busy.RetryAfter > long || !bytes.Equal(busy.Result, result) ||
			busy.Fingerprint != h.Fingerprint {
			s.Errorf("the refusal has %d bytes: completed %v, for %v, fingerprint %q", len(busy.Result), busy.Completed, busy.RetryAfter,
				busy.Fingerprint)
		}
	}
	check()
	_ = s.end(h, driver.After{Keep: long, Result: result}) // a retry after a lost reply; any result is allowed
	check()
	s.want(s.end(s.hold("k"), driver.After{}), driver.ErrLost) // by one that was refused
	s.want(s.extend(h), driver.ErrLost)
	check()

	s.want(s.end(s.held("cooldown"), driver.After{Keep: long}), nil)
	if busy := s.refused(s.hold("cooldown")); !busy.Completed || busy.Result != nil {
		s.Errorf("the refusal is %+v", busy)
	}

	h = s.held("brief")
	began := time.Now()
	s.want(s.end(h, driver.After{Keep: short}), nil)
	next := s.hold("brief")
	s.pollUntilGranted(next)
	if took := time.Since(began); took < short {
		s.Errorf("kept for %v instead of %v", took, short)
	}
	s.release(next)
}

func completedLate(s *suite) {
	h := withTTL(s.hold("k"), long/4)
	s.acquire(h)
	s.release(h)
	s.want(s.end(h, driver.After{Keep: long, Result: []byte("result"), Late: true}), nil)
	for _, keep := range []time.Duration{long / 2, 2 * long} { // by another owner that ran concurrently
		s.want(s.end(s.hold("k"), driver.After{Keep: keep, Result: []byte("another"), Late: true}), nil)
		if busy := s.refused(s.hold("k")); !busy.Completed || string(busy.Result) != "result" || busy.RetryAfter < max(keep, long)*3/4 {
			s.Errorf("the refusal is %+v", busy)
		}
	}
}

func reportedFences(s *suite) {
	const ahead = 1_000_000 // of the clock, if tokens are microseconds
	h := s.hold("k")
	grant := s.acquire(h)
	if grant.Fence == 0 {
		s.release(h)
		s.Skip("the backend has no fencing tokens")
	}
	h.Fence = grant.Fence + ahead
	s.recordFence(h.Key, h.Fence)
	s.release(h)

	last := h.Fence
	h = withTTL(s.hold("k"), short)
	began := time.Now()
	if grant = s.acquire(h); grant.Fence == last+1 && !grant.Ahead { // else the clock has caught up
		s.Errorf("the grant does not say that fence %d is ahead of the clock: the engine would count on from there", grant.Fence)
	}
	h.Fence = grant.Fence + ahead

	// On a busy machine the hold may have expired by now, and the token is then not reported.
	if err := s.extend(h); err == nil || time.Since(began) < short*9/10 {
		s.want(err, nil)
		s.recordFence(h.Key, h.Fence)
	}
	next := s.hold("k")
	s.pollUntilGranted(next)
	s.release(next)
}

func contendedAcquire(s *suite) {
	var inside atomic.Int32
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 5 {
				h := s.hold("k")
				for end := time.Now().Add(time.Minute); ; time.Sleep(rand.N(10 * time.Millisecond)) {
					_, err := s.try(h)
					if err == nil {
						break
					}
					if time.Now().After(end) {
						s.Errorf("not acquired in a minute: %v", err)
						return
					}
				}
				if n := inside.Add(1); n != 1 {
					s.Errorf("%d hold the key", n)
				}
				inside.Add(-1)
				if err := s.end(h, driver.After{}); err != nil {
					s.Errorf("release: %v", err)
				}
			}
		})
	}
	wg.Wait()
}

func anyBytes(s *suite) {
	for _, name := range []string{"}x", "{a}", "{}", "{", "}", "{a", "a}{b}", "a\r\nb", "a\x00b", "\x00", "\xff\xfe", " ", "*", "a:b",
		strings.Repeat("k", 512), strings.Repeat("k", 2048), strings.Repeat("k", 2049)} {
		h := s.held(name)
		if busy := s.refused(s.hold(name)); busy.Key != name {
			s.Errorf("%s became %s", driver.Quote(name), driver.Quote(busy.Key))
		}
		defer s.release(h) // all at once: each is a lock of its own
	}
}

func prefixes(s *suite) {
	for _, prefix := range []string{"", "a:", "{b}", "}", "\x00"} {
		h := s.hold("k")
		h.Key.Prefix += prefix
		s.acquire(h)
		defer s.release(h)
	}
}

// reservedNames locks keys whose names are like those that a backend might use internally.
func reservedNames(s *suite) {
	holder, waiter := s.held("k"), waiting(s.hold("k"))
	s.refused(waiter)
	for _, name := range []string{"latchkit~wait:{k}", "latchkit~hold:{k}", "latchkit~line:{k}", "latchkit~fence", "latchkit~key:k",
		"{k}", "{k}~line", "k~line", "k~wait", "k~fence", "k:line", "~fence", "~line:{k}", "~line:k"} {
		h := s.held(name)
		s.refused(s.hold(name))
		s.release(h)
	}
	s.refused(s.hold("k"))
	s.release(holder)
	s.acquire(waiter)
	s.release(waiter)
}

func watchersAreWoken(s *suite) {
	h, waiter := s.held("k"), waiting(s.hold("k"))
	if s.refused(waiter).Silent {
		s.Skip("the backend does not announce releases")
	}
	awaitWakeup := s.watch(h.Key)
	awaitWakeup("") // the watch has begun
	s.want(s.end(h, driver.After{Keep: long}), nil)
	awaitWakeup("") // every waiter can learn that the work is done
}

func wakesFirstWaiter(s *suite) {
	s.needs(fair(s.hold("k"))) // otherwise the backend has no wait queue
	holder, first, second := s.held("k"), waiting(s.hold("k")), waiting(s.hold("k"))
	awaitWakeup := s.watch(holder.Key)
	awaitWakeup("")
	s.refused(first)
	s.refused(second)
	others, err := s.backend.Release(s.Context(), holder, driver.After{})
	s.want(err, nil)
	if !others {
		s.Error("Release does not report that others wait")
	}
	awaitWakeup(first.Turn)
	s.want(s.end(first, driver.After{}), driver.ErrGone) // it gives up without retrying
	awaitWakeup(second.Turn)
	s.acquire(second)
	if others, err := s.backend.Release(s.Context(), second, driver.After{}); others || err != nil {
		s.Errorf("the last waiter releases: others %v, error %v", others, err)
	}
}

func worksAfterClose(s *suite) {
	h := s.held("k")
	s.want(s.backend.Close(), nil)
	if busy := s.refused(s.hold("k")); !busy.Silent { // otherwise there may be no subscription to reopen
		s.watch(h.Key)("")
	}
	s.release(h)
}
