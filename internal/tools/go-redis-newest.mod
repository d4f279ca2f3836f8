// The root module with the newest go-redis, which needs a newer Go than the library does. It lists
// only what the backends and the fallback import:
//
//	GOWORK=off go test -modfile internal/tools/go-redis-newest.mod ./core/... ./fallback
module github.com/latchkit/latchkit

go 1.26.0

require (
	github.com/redis/go-redis/v9 v9.24.1
	github.com/sony/gobreaker/v2 v2.4.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	golang.org/x/sys v0.50.0 // indirect
)
