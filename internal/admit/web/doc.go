// Package web is the shared implementation of the HTTP adapters. An adapter implements [Exchange] and
// calls [Settings.Serve]. The package has the settings, the key functions, the fingerprints, and the
// part of the rule for success that all HTTP adapters share.
//
// It leaves three jobs to the packages below it, and does not know how they are done:
//
//   - [extract] finds a value in a request.
//   - [reqbody] buffers a body, within the size limit and the budget.
//   - [response] records a response, gives it its stored form, and replays it.
//
// Adapters import only this package, which forwards the names that they need from those.
package web
