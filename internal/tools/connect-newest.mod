// contrib/connectlock with the newest connect, which needs a newer Go than the workspace does:
//
//	cd contrib/connectlock && GOWORK=off go test -modfile ../../internal/tools/connect-newest.mod .
module github.com/latchkit/latchkit/contrib/connectlock

go 1.26.0

replace github.com/latchkit/latchkit => ../../

require (
	connectrpc.com/connect v1.21.1
	github.com/latchkit/latchkit v0.1.0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20250528174236-200df99c418a
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/redis/go-redis/v9 v9.17.2 // indirect
)
