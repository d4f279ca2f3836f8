// Package model checks the rules of core/internal/redlock on small models: two clients and one key,
// on nodes that grant, expire, lose their data, are enrolled, are quarantined and are repaired.
// Messages take any time, but one client's messages reach a node in order. Locks are exclusive; read
// locks follow the same rules.
//
// Two invariants must hold in every state: no two clients hold the lock at once, and each grant has
// a larger fencing token than the one before.
//
// The tests visit every reachable state of these models, and fail if a search is cut short:
//
//   - Three nodes and two acquires: with two data losses and a TTL of 1 or 2 ticks; with a first
//     start and one data loss; and for 2 ticks with one clock that is 1 or 5 ticks ahead.
//   - Three nodes and three acquires, with two data losses.
//   - Five nodes and two acquires: with two data losses; and for 1 tick, without renewals or lost
//     replies, with one clock that is 5 ticks ahead.
//
// make model-small explores the first group, and make model all. Only the models with a clock that
// is ahead have fencing tokens, and they lose no data. Nothing is proved about larger sizes.
//
// [Rules] can switch off one rule at a time. The explorer then finds a trace that violates an
// invariant, which shows that the rule is needed and that the model can detect a violation.
//
// Time advances in ticks. A hold lasts TTL ticks at a node. It lasts as long on the client's clock,
// which started before the request was sent, so within a tick the clients' time passes first. All
// clocks run at the same rate but may be offset. States that differ only in the order of their
// nodes or clients count as one.
package model
