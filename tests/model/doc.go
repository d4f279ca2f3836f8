// Package model checks the rules of core/internal/redlock exhaustively on a small model: two
// clients and one key, on nodes that grant, expire, lose their data, are enrolled, are quarantined
// and are repaired. Messages take any time, but one client's messages reach a node in order. Locks
// are exclusive; read locks follow the same rules.
//
// Two invariants must hold in every state: no two clients hold the lock at once, and each grant has
// a larger fencing token than the one before.
//
// [Rules] can switch off one rule at a time. The explorer then finds a trace that violates an
// invariant, which shows that the rule is needed and that the model can detect a violation.
//
// Time advances in ticks. A hold lasts TTL ticks at a node. It lasts as long on the client's clock,
// which started before the request was sent, so within a tick the clients' time passes first. All
// clocks run at the same rate but may be offset. States that differ only in the order of their
// nodes or clients count as one.
package model
