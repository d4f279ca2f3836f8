package httplock

import "github.com/latchkit/latchkit/internal/admit/web"

// SetBodyBudget sets how many bytes of request bodies the process buffers for requests that wait for
// a lock. The default is 64 MiB, shared by all middlewares of all HTTP adapters. Bodies of up to
// 32 KiB are not counted.
//
// When the budget is used up, a request whose key or fingerprint needs its body gets 503 instead of
// waiting, and any other body stays unread until its handler runs. SetBodyBudget is safe for
// concurrent use. It panics if n is not positive.
//
// [Keys] has the details, also for HTTP/2.
//
// [Keys]: https://github.com/latchkit/latchkit/blob/main/docs/keys.md#rare-cases
func SetBodyBudget(n int64) { web.SetBodyBudget(n) }
