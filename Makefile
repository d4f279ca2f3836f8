# make test is the whole check, on a fresh machine too: it installs what is missing first. -count=1, for go test would take an
# old result of tests/ for good although the documentation, or the library's go.mod, has changed: it knows of files in the
# same module only.

.PHONY: test oldest oldest-build oldest-store oldest-adapters oldest-echo5 quick lint fuzz model bench test-servers test-ui pictures chaos soak sim mutants

# All of it is built alike, so that each package is compiled once: with the race detector; without inlining, which is a fourth of the
# compiler's work, and without DWARF, a sixth; and without gin's MessagePack, which takes as long to compile as go-redis. With fewer
# garbage collections the compiler saves another sixth, and the linters more. Redis is installed beside the linters, which want a C
# compiler only. -p 7 is for packages that wait more than they work: 109 s on two cores, where -p 4 takes 128. While they wait, the oldest
# versions are compiled.
test: export GOFLAGS := $(shell go env GOFLAGS) -race '-gcflags=all=-l -dwarf=false' -tags=nomsgpack
test: export GOGC := 400
test: export GOMEMLIMIT := 3GiB
test:
	cc --version >/dev/null 2>&1 || internal/tools/install-redis.sh
	internal/tools/install-redis.sh & internal/tools/lint.sh && wait $$!
	GOWORK=off nice -n 19 go build ./... & \
	LATCHKIT_REQUIRE_REDIS=1 LATCHKIT_REQUIRE_PROMTOOL=$(CI) go test -p 7 -vet=off -count=1 work && wait $$!
	$(MAKE) -j3 oldest

# The library and echo5lock with the oldest versions that their go.mod allow; in the workspace it has the newest. All compiles
# with them, and the packages that call them work. That go-redis has a race of its own between the connections of a Cluster's client.
oldest: export GORACE := report_bugs=0
oldest: oldest-store oldest-adapters oldest-echo5
oldest-build:
	GOWORK=off go build ./...
oldest-store: oldest-build
	GOWORK=off go test -vet=off ./core/internal/redisstore -run '^Test(Server|Cluster|LostReplies|Hooks)'
oldest-adapters: oldest-build
	GOWORK=off go test -p 4 -vet=off ./echolock ./ginlock ./grpclock ./otellock
oldest-echo5: oldest-build
	cd echo5lock && GOWORK=off go test -vet=off .

# Without Redis the tests that need it are skipped.
quick:
	go test -count=1 work

lint:
	internal/tools/lint.sh

# Each fuzz target for FUZZTIME. A plain go test runs their seeds only.
FUZZTIME ?= 30s
fuzz:
	internal/tools/fuzz.sh $(FUZZTIME)

# The packages that speak to Redis, on the Redis and Valkey of other Debian suites, which it unpacks into a cache folder.
test-servers:
	internal/tools/test-servers.sh

# Side by side with other libraries, on servers that it starts; a few minutes on a quiet machine. ONLY=one,many runs
# those scenarios alone. bench/results then holds the table, what benchstat reads, and the chart of the README.
bench:
	internal/tools/install-redis.sh
	cd bench && go build -o results/bench . && results/bench -only "$(ONLY)" -rounds $(ROUNDS)
ROUNDS ?= 7
ONLY ?=

# The page of httplock.DebugHandler in a real Chromium, which it installs. Pictures of it are in httplock/_artifacts.
test-ui:
	internal/tools/install-chromium.sh
	mkdir -p httplock/_artifacts
	LATCHKIT_UI=$(CURDIR)/httplock/_artifacts go test -count=1 -run InABrowser ./httplock

# The pictures of that page in the README.
pictures: test-ui
	install -m644 httplock/_artifacts/locks-*.png docs/images

# What a RedLock can come to, explored: tens of millions of states, in some minutes and some GB. A plain go test explores
# the small models only.
model:
	go test ./tests/model -count=1 -v -timeout 1h -long

# Random faults on real servers for CHAOS, from SEED, and the table of what came of them.
CHAOS ?= 30m
chaos:
	go test ./tests/chaos -run '^TestChaos$$' -timeout 0 -v -chaos.duration $(CHAOS) -chaos.seed $(or $(SEED),0) -chaos.table $(CURDIR)/chaos.md
	cat chaos.md

# 100,000 leases for SOAK, and all the locks beside them that fit in.
SOAK ?= 5m
soak:
	go test ./tests/load -timeout 0 -v -load.duration $(SOAK)

# The engine under faults in simulated time, for SIM: in new worlds until one breaks, or in world SEED again and again.
SIM ?= 1m
sim:
	go test ./core/internal/sim -run '^TestSimulation$$' -count=1 -timeout 0 -v -sim.from 0 -sim.for $(SIM) -sim.seed "$(SEED)"

# Broken variants of the library: the simulation must find each. ONLY=words runs those whose name has them.
mutants:
	go test ./core/internal/sim -run '^TestMutantsAreFound$$/$(ONLY)' -count=1 -timeout 0 -v -sim.mutants
