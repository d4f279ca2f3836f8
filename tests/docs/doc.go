// Package docs tests the documentation: Go blocks are compiled, complete programs are run, shell
// commands are checked, and links are followed. Run it with -count=1, because go test does not notice
// that a page has changed.
//
// The tests in testdata/shop run the other blocks, all in one executable. A line such as
// "//docs:block README.md ginlock.Idempotency(" in one of them stands for the block of that page that
// contains the text, and "//docs:part" for one declaration or paragraph of such a block. The flag
// -shop.run selects among these tests.
//
// The wiring test of docs/testing.md also runs on the right and wrong routers of testdata/wiring.
//
// The blocks of docs/providers.md replace their counterparts in examples/checkout, through
// testdata/checkout, and run that example's scenarios.
//
// The CronJob of docs/jobs.md runs as a process: killed, beside another start, and with a Redis that
// fails as its work ends.
//
// The program of docs/production.md runs as a process, with testdata/production as the reader's code.
// It gets SIGTERM during payments, also those that outlive their HTTP server, and during the messages
// and jobs of docs/jobs.md.
// With LATCHKIT_REQUIRE_PROMTOOL=1, promtool evaluates the shipped alerts on its metrics.
package docs

// root is the repository's root, relative to this package.
const root = "../.."
