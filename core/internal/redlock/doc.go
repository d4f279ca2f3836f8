// Package redlock combines independent servers into one backend. A lock is held while a majority
// of the nodes hold it.
//
// Any two majorities share a node, and that node grants a key to only one owner. Three things could
// break this argument, and each has its file:
//
//   - A node loses its data. It is then quarantined until its locks have expired (restart.go).
//   - A request reaches a node after its own rollback. Calls are ordered per owner, and releases
//     are repeated (node.go, release.go).
//   - Nodes disagree about the next fencing token (fence.go).
//
// Package tests/model checks these rules on small models, and lists their sizes.
//
// The algorithm is described at
// https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/.
package redlock
