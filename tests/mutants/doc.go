// Package mutants checks that a change that breaks a promise fails a test.
//
// A mutant is a deliberate bug: what a user would see, an edit of Go, Lua or SQL, and the test that
// must notice it. Each area of the library has a file of them. The edits are applied through a build
// overlay, so the sources never change.
//
// A plain go test checks only that the edits still apply. make mutants also runs each named test,
// which must pass without the mutant and fail with it. A build error, a time-out or a skip counts as
// neither.
package mutants
