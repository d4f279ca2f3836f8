package otellock

import (
	"strings"

	"go.opentelemetry.io/otel/attribute"
)

// The names of the spans.
const (
	spanAcquire = "lock.acquire"
	spanRelease = "lock.release"
	spanRenew   = "lock.renew"
)

// The events on an acquire's span that enclose the wait for another holder.
const (
	eventWaitStart = "latchkit.wait.start"
	eventWaitEnd   = "latchkit.wait.end"
)

// The attributes. Durations are in seconds.
const (
	attrBackend  = attribute.Key("latchkit.backend")
	attrKind     = attribute.Key("latchkit.kind")
	attrName     = attribute.Key("latchkit.name")
	attrKey      = attribute.Key("latchkit.key")
	attrTTL      = attribute.Key("latchkit.ttl")
	attrFair     = attribute.Key("latchkit.fair")
	attrMaxWait  = attribute.Key("latchkit.max_wait")
	attrOutcome  = attribute.Key("latchkit.outcome")
	attrAttempts = attribute.Key("latchkit.attempts")
	attrWaited   = attribute.Key("latchkit.waited")
	// The parts of latchkit.waited.
	attrWaitedGate    = attribute.Key("latchkit.waited_gate")
	attrWaitedBackend = attribute.Key("latchkit.waited_backend")
	attrWaitedHolder  = attribute.Key("latchkit.waited_holder")
	attrFence         = attribute.Key("latchkit.fence")
	attrDegraded      = attribute.Key("latchkit.degraded")
	attrReentry       = attribute.Key("latchkit.reentry")
	attrHandOff       = attribute.Key("latchkit.handoff")
	attrTransferred   = attribute.Key("latchkit.transferred")
	attrOverdue       = attribute.Key("latchkit.overdue")
	attrResumed       = attribute.Key("latchkit.resumed")
	attrCompleted     = attribute.Key("latchkit.completed")
	attrMismatch      = attribute.Key("latchkit.mismatch")
	attrSlack         = attribute.Key("latchkit.slack")
	attrLink          = attribute.Key("latchkit.link")
	attrEnd           = attribute.Key("latchkit.end")
	attrReason        = attribute.Key("latchkit.reason")
	attrNode          = attribute.Key("latchkit.node")
	attrState         = attribute.Key("latchkit.state")
	attrFrom          = attribute.Key("latchkit.from")
	attrTo            = attribute.Key("latchkit.to")
	// From the semantic conventions of OpenTelemetry.
	attrErrorType = attribute.Key("error.type")
)

// The values of latchkit.link.
const (
	linkAcquire = "acquire" // from a release or a failed renewal to the acquire of the lock
	linkHolder  = "holder"  // from an acquire to that of the holder that blocked it
)

// other replaces unknown values and those beyond a limit, as in OpenTelemetry's conventions.
const other = "_OTHER"

const (
	unnamed       = "unnamed" // of a lock without a name, and in metrics by default
	maxClasses    = 200       // of names, so that a mistake cannot flood the metrics
	maxProfiles   = 1000      // combinations of a name and lock options
	maxClassBytes = 128
	maxKeyBytes   = 512 // of a key on a span
)

// sanitize cuts s to limit bytes and makes it valid UTF-8. OTLP drops a whole batch of spans if one
// string is invalid.
func sanitize(s string, limit int) string {
	return strings.ToValidUTF8(s[:min(len(s), limit)], "\uFFFD")
}
