// Package web is the shared implementation of the HTTP adapters. It reads keys and fingerprints from
// requests, restores the bodies that it has read, records what the handler writes, and stores and
// replays responses. An adapter implements [Exchange] and calls [Settings.Serve].
package web
