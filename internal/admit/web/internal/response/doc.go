// Package response has the [Recorder], which watches what a handler writes, the form in which a
// response is stored, and the writing of a replay.
//
// It knows nothing of keys, locks or settings, and does not decide whether a response is a success.
// It imports only the standard library.
package response
