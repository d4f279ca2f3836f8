// Package adaptertest has the cases that every adapter must pass, over loopback connections. It does not run
// them itself: each adapter runs a feature's cases from its suite_test.go, in a test of the feature's
// name.
//
//	-run             files
//	TestLock         lock.go
//	TestChain        chain.go
//	TestLeaseLost    leaselost.go
//	TestStuck        stuck.go
//	TestRejection    rejection.go
//	TestKeys         keys.go, paths.go, reading.go, binding.go, optional.go
//	TestBody         body.go, slowclient.go
//	TestCooldown     cooldown.go
//	TestReplay       replay.go, replay_http.go, fingerprint.go, upload.go
//	TestIdempotency  idempotency.go
//	TestSuccess      success.go, success_http.go, marks.go
//	TestFailOpen     failopen.go
//	TestStreaming    streaming.go
//
// A new case is a row in the list at the top of its file. An adapter describes itself in its
// adapter_test.go, as an [Adapter] or an [HTTP]. A new key function is added to [Keys] and [Keys.Make]
// in keyfuncs.go, to [NetHTTPKeys], and to the variable keys in the other HTTP adapters. A new
// option is added to [HTTPOptions], [OptionSet] and [OptionSet.Make] in http.go, to [NetHTTPOptions],
// and to the variable options in the other HTTP adapters. A case that needs an entry which an adapter
// has not set fails with the entry's name.
//
// The tests of released nested modules import this package, so its exported names must stay.
package adaptertest
