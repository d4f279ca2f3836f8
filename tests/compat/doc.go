// Package compat checks the promises of RELEASE.md against earlier releases, which it takes from the
// git history: the API only grows, every published module installs, released links still resolve, and
// processes of two releases can share one Redis or one database. Run it with -count=1, because go
// test does not notice that a page or another module's source has changed.
//
// releases_test.go lists the releases. Every run checks the API, names, links and nested modules of
// each. Processes run side by side only for a few of them, or for all with -releases.all.
//
// In a copy of the repository without that history the tests are skipped with a notice on standard
// error. With LATCHKIT_REQUIRE_HISTORY=1 they fail instead.
package compat
