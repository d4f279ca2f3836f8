// Package docs tests the documentation: Go blocks are compiled, complete programs are run, shell
// commands are checked, and links are followed. Run it with -count=1, because go test does not notice
// that a page has changed.
package docs

// root is the repository's root, relative to this package.
const root = "../.."
