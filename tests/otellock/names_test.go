package otellock_test

import "go.opentelemetry.io/otel/attribute"

// The exported names, repeated here because changing one breaks users' queries.
const (
	eventWaitStart    = "latchkit.wait.start"
	eventWaitEnd      = "latchkit.wait.end"
	attrBackend       = attribute.Key("latchkit.backend")
	attrKind          = attribute.Key("latchkit.kind")
	attrName          = attribute.Key("latchkit.name")
	attrKey           = attribute.Key("latchkit.key")
	attrTTL           = attribute.Key("latchkit.ttl")
	attrFair          = attribute.Key("latchkit.fair")
	attrMaxWait       = attribute.Key("latchkit.max_wait")
	attrOutcome       = attribute.Key("latchkit.outcome")
	attrAttempts      = attribute.Key("latchkit.attempts")
	attrWaited        = attribute.Key("latchkit.waited")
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
	attrErrorType     = attribute.Key("error.type")
	linkAcquire       = "acquire"
	linkHolder        = "holder"
	unnamed           = "unnamed"
	maxClasses        = 200
	maxKey            = 512
)

// The attribute values that have a series of their own.
var (
	lossReasons       = []string{"expired", "deleted", "taken", "unavailable", "forced", "denied", "closed"}
	renewalErrorTypes = []string{"lost", "unavailable", "denied", "conflict"}
	breakerStates     = []string{"closed", "open", "half-open"}
	grantReasons      = []string{"open", "half-open", other}
)

const (
	other      = "_OTHER" // any other value, or one beyond a limit
	maxReasons = 50
)
