module github.com/latchkit/latchkit/contrib/gocronlock

go 1.25.0

// This applies only inside the repository. Users get the version that is required below.
replace github.com/latchkit/latchkit => ../../

require (
	github.com/go-co-op/gocron/v2 v2.16.2
	github.com/google/uuid v1.6.0
	github.com/latchkit/latchkit v0.0.0-20270103021508-7895c2e58da7
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/jonboulle/clockwork v0.5.0 // indirect
	github.com/redis/go-redis/v9 v9.17.2 // indirect
	github.com/robfig/cron/v3 v3.0.1 // indirect
)
