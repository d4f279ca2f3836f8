// Package rpc is the part of the RPC adapters that does not depend on a framework: key functions,
// options, statuses, stored responses, owner tokens, and the locking of calls and streams.
//
// grpclock and connectlock both build on it, so their servers compute the same keys and
// fingerprints and replay each other's responses. An adapter describes its framework in a
// [Framework], and passes each call to a [Server]. The package imports protobuf but not grpc-go.
package rpc
