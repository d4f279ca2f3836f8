module github.com/latchkit/latchkit/contrib/connectlock

go 1.25.0

// This applies only inside the repository. A service that imports the module gets the release below.
replace github.com/latchkit/latchkit => ../../

// The oldest versions that work, so that importing the module upgrades nothing.
require (
	connectrpc.com/connect v1.16.2
	github.com/latchkit/latchkit v0.0.0-20270103021508-7895c2e58da7
	google.golang.org/genproto/googleapis/rpc v0.0.0-20240528184218-531527333157
	google.golang.org/protobuf v1.34.1
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/redis/go-redis/v9 v9.17.2 // indirect
)
