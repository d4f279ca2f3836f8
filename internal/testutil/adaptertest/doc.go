// Package adaptertest has the cases that every adapter must pass, over loopback connections.
//
// Run has the cases that need only a call and a response, and takes an Adapter. RunHTTP adds those
// about routers, bodies and encodings, over HTTP/1.1 and HTTP/2, and takes an HTTP.
package adaptertest
