module github.com/latchkit/latchkit/echo5lock

go 1.25.0

// This applies only inside the repository. Users get the version that is required below.
replace github.com/latchkit/latchkit => ../

// The oldest versions that work, as in the library's own go.mod.
require (
	github.com/labstack/echo/v5 v5.3.1
	github.com/latchkit/latchkit v0.0.0-20270103021508-7895c2e58da7
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/redis/go-redis/v9 v9.17.2 // indirect
)
