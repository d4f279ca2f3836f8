// Package extract finds values in a request: a header, a cookie, a query parameter, a form field, a
// JSON field or the hash of a JSON body. It has the rule on ambiguity, which rejects a request whose
// query and body give a name different values. That is only a safety net: the handler must read the
// value from the same place, and with the same parser.
//
// It gets the bytes of a body from [reqbody.Bytes]. It knows nothing of locks, settings, the budget
// for buffers or responses, and does not turn a value into a key.
package extract
