# kvnode: what people run. `make` alone lists the targets.

GO        ?= go
LINTER    := "$(CURDIR)/internal/dev/scripts/golangci-lint.sh"
PKG       ?= ./...
BENCH     ?= .
BENCHTIME ?= 1s
FUZZ      ?= .
FUZZTIME  ?= 10s
MINUTES   ?= 10
HISTORIES ?= 10000
ROUNDS    ?= 300

# With -trimpath, clones in different directories share the build cache. The tag leaves out a C library that Pebble links for a
# compression that kvnode does not use.
BUILD_FLAGS := -trimpath -tags=pebblegozstd
export GOFLAGS := $(filter-out $(BUILD_FLAGS),$(shell $(GO) env GOFLAGS)) $(BUILD_FLAGS)

.DEFAULT_GOAL := help

# A line "##@ TITLE" starts a group. A check without parameters needs no target, only its step in .ci/steps.yaml.
.PHONY: help
help:
	@awk 'BEGIN {FS = ":.*## "; print "Usage: make TARGET"} /^##@ / {print "\n" substr($$0, 5)} \
	/^[a-z0-9-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(firstword $(MAKEFILE_LIST))
	@printf '\nRun a single step with ".ci/run STEP". ".ci/run --list" explains them:\n'
	@sed -n '/^steps:/,$$s/^  - name: //p' .ci/steps.yaml | sort | xargs | fold -s -w 100 | sed 's/^/  /'

##@ Build

.PHONY: build
build: ## Build bin/kvnode.
	$(GO) build -o bin/kvnode ./cmd/kvnode

.PHONY: dist
dist: ## Build binaries for five systems, .deb, .rpm, the clients' packages and checksums into dist/ (TARGETS=linux/amd64, javascript or python for one).
	packaging/dist.sh $(TARGETS)

.PHONY: clean
clean: ## Remove what `make build` and `make dist` made.
	rm -rf bin dist

##@ Run the steps of .ci/steps.yaml

.PHONY: check
check: ## What must pass before a push. It needs no root, and stops at the first failure.
	@.ci/run --check

.PHONY: ci
ci: ## The gate, which CI runs (as root, it installs packages).
	@.ci/run

.PHONY: long
long: MINUTES = 25
long: ## Run the stalest long step, then those that fit into MINUTES (25), and update .ci/passed (root, installs packages).
	@.ci/run --long $(MINUTES)

.PHONY: release
release: ## Run the long steps that have not passed on their present inputs, and the gate; update .ci/passed (root, installs packages; STEPS='deb fuzz' for some).
	@.ci/run --release $(STEPS)

##@ Lint and test the Go code

.PHONY: fmt
fmt: ## Format the Go files in place (gofumpt).
	$(LINTER) fmt

# With a cold cache, the linter and the compilers that it starts would spend much of their time collecting garbage.
.PHONY: lint
lint: export GOGC = 400
lint: export GOMEMLIMIT = 4GiB
lint: ## Check for retired words, then run golangci-lint (with vet and the import rules) on the host's packages, the guests and internal/dev/bench/.
	$(GO) run ./internal/dev/test/wordlint
	$(LINTER) config verify
	$(LINTER) run $(PKG)
	GOOS=wasip1 GOARCH=wasm $(LINTER) run ./plugins/sdk/... ./plugins/examples/...
	cd internal/dev/bench && GOOS=linux $(LINTER) run
	cd internal/dev/scripts/redis-clients/go && $(LINTER) run

.PHONY: test
test: ## Run all tests (PKG=./clock for some).
	$(GO) test $(PKG)

.PHONY: test-full
test-full: ## Run all tests, the long ones at their full size.
	KVNODE_FULL_TESTS=1 $(GO) test -timeout 1h $(PKG)

# The system tests come last and alone. Under the race detector, their clusters need all processors to meet the nodes' own timeouts.
# Vet would analyse all dependencies again for this build, and reports of races need no DWARF.
race_tests = $(if $(1),$(GO) test -race -vet=off -gcflags=all=-dwarf=false -timeout 1h $(1))

.PHONY: race
race: export GORACE = atexit_sleep_ms=0
race: ## Run all tests under the race detector.
	@$(call race_tests,$(filter-out %/systemtest,$(shell $(GO) list -e $(PKG))))
	@$(call race_tests,$(filter %/systemtest,$(shell $(GO) list -e $(PKG))))

.PHONY: repeat
repeat: RUNS = 10
repeat: ## Run all tests RUNS (10) times beside busy loops, without and with the race detector (PKG=./rest for some).
	internal/dev/scripts/repeat.sh $(RUNS) $(PKG)

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME (10s), or those that FUZZ=regexp matches.
	@internal/dev/scripts/fuzz.sh $(FUZZTIME) '$(FUZZ)'

##@ Regenerate committed files

.PHONY: docs
docs: ## Regenerate the pages in docs/generated.
	$(GO) test ./cli -run 'TestGeneratedPage|TestWhoMayDoWhat' -rewrite
	$(GO) test ./internal/features/redis -run CommandsPage -rewrite
	$(GO) test ./internal/dev/test/systemtest/conformance -run TestEveryVerb -rewrite

.PHONY: modules
modules: ## Rebuild the committed WebAssembly modules of the tests (needs wabt, clang, lld).
	testdata/modules/build.sh

.PHONY: examples
examples: ## Rebuild the committed example handlers (internal/dev/scripts/toolchains.sh installs what that needs).
	plugins/examples/build.sh

.PHONY: console-picture
console-picture: ## Take README's picture of the console again (the same, and the font Inter).
	internal/dev/scripts/console.sh picture

.PHONY: figures
figures: ## Measure all published figures, and write them into README.md, the page on performance and internal/dev/bench/RESULTS.md (as bench-peers and bench-typing, and CouchDB; 30 minutes).
	@mkdir -p bin
	@$(GO) run -C internal/dev/bench . -only published -rounds 5 -duration 600ms -timeout 3m -tries 2 -json ../../../bin/figures.json -publish ../../.. $(ARGS)
	@$(if $(ARGS),,$(MAKE) --no-print-directory bench-typing)

##@ Simulate

# The counts of the tests are too small for them to demand rare events, which new seeds need not produce.
.PHONY: seeds
seeds: SEED := $(or $(SEED),$(shell od -An -N4 -tu4 /dev/urandom | tr -d ' '))
seeds: SCALE = 1
seeds: COMMAND = $(or $(KVNODE),$(GO) run ./cmd/kvnode)
seeds: ## Play a few histories of the simulations of tables, starting at SEED (random); SCALE=5 for five times as many.
	$(COMMAND) torture --seed $(SEED) --seeds $$((20 * $(SCALE)))
	$(COMMAND) torture --storage disk --seed $(SEED) --seeds $$((10 * $(SCALE)))
	$(COMMAND) torture --fault-model --seed $(SEED) --seeds $$((30 * $(SCALE)))
	$(COMMAND) torture --consistency strong --seed $(SEED) --seeds $$((30 * $(SCALE)))
	$(GO) test ./engine/enginetest/model -run 'TestHistories$$' -first $(SEED) -histories $$((200 * $(SCALE)))
	$(GO) test ./engine/internal/merge -run 'TestHistories$$' -first $(SEED) -histories 39
	$(GO) test ./engine/sim -run 'TestEveryEditCountsExactlyOnce$$' -sim.first $(SEED) -sim.edits $$((12 * $(SCALE)))
	$(GO) test ./internal/strong/sim -run 'Test(Document|Shard)Histories$$' -sim.first $(SEED) -sim.histories $$((3 * $(SCALE)))

.PHONY: histories
histories: ## Play HISTORIES (10000) simulated histories that nobody has seen yet; run it before a change of the engine is done.
	$(GO) test ./engine/enginetest/model -run 'TestHistories' -timeout 1h -first $$(shuf -i 10000000-4000000000 -n 1) -histories $$((4 * $(HISTORIES)))
	$(GO) test ./engine/internal/merge -run 'TestHistories$$' -timeout 1h -first $$(shuf -i 10000000-4000000000 -n 1) -histories $(HISTORIES)
	$(GO) test ./engine/sim -run TestEveryIndex -timeout 1h -sim.indexes $$(($(HISTORIES) / 10))
	$(GO) test ./engine/sim -run TestSplitsOfWeeks -timeout 1h -sim.long-splits $$(($(HISTORIES) / 10))
	$(GO) test ./engine/sim -run TestMemoryLimits -timeout 1h -sim.limits $$(($(HISTORIES) / 10))
	$(GO) test ./engine/sim -run OutOfMemory -timeout 1h -sim.spills $$(($(HISTORIES) / 10))
	$(GO) test ./engine/sim -run TestEveryExpanded -timeout 1h -sim.contexts $$(($(HISTORIES) / 10))
	$(GO) test ./engine/sim -run TestRestoresAreWhole -timeout 1h -sim.restores $$(($(HISTORIES) / 10))
	$(GO) run ./cmd/kvnode torture --seeds $(HISTORIES)
	$(GO) run ./cmd/kvnode torture --storage disk --seeds $$((($(HISTORIES) + 3) / 4))
	$(GO) run ./cmd/kvnode torture --sites 2 --seeds $$((($(HISTORIES) + 9) / 10))

.PHONY: histories-strong
histories-strong: HISTORIES = 20000
histories-strong: ## Simulate HISTORIES (20000) new histories of strong tables, and a twentieth as many of restores; also fails if some kind of fault was rare.
	$(GO) run ./cmd/kvnode torture --consistency strong --seeds $(HISTORIES)
	GOGC=1000 $(GO) test -v -cpu 1 -timeout 6h -run 'TestRestoreHistories$$' ./internal/strong/sim -sim.first $(or $(FIRST),$$(shuf -i 10000000-4000000000 -n 1)) -sim.histories $$(($(HISTORIES) / 20 + 10))

.PHONY: histories-shards
histories-shards: HISTORIES = 20000
histories-shards: ## Simulate HISTORIES (20000) histories of sharded tables on one core, from the seed FIRST (random).
	GOGC=1000 $(GO) test -v -cpu 1 -timeout 6h -run 'TestShardHistories$$' ./internal/strong/sim -sim.first $(or $(FIRST),$$(shuf -i 10000000-4000000000 -n 1)) -sim.histories $(HISTORIES)

.PHONY: sequences
sequences: SEQUENCES = 20000
sequences: ## Compare SEQUENCES (20000) random sequences of operations on indexes, bags and transforms with a model.
	$(GO) test -v -timeout 30m -run MatchAModel ./internal/strong/sim -sim.sequences $(SEQUENCES)

.PHONY: mutate
mutate: ## Inject bugs one at a time; a simulation or a checker must notice each (MUTANT=regexp ALL=1).
	$(GO) run ./engine/enginetest/mutate $(if $(ALL),-all) -run '$(MUTANT)'

##@ Test real nodes, for longer than the steps do

.PHONY: torture
torture: ## Inject faults into five real nodes and three read replicas for MINUTES (10), then as long into nodes on disk with a content table.
	$(GO) run ./cmd/kvnode torture --real --nodes 5 --replicas 3 --minutes $(MINUTES)
	$(GO) run ./cmd/kvnode torture --real --nodes 5 --storage disk --content --minutes $(MINUTES)

.PHONY: torture-strong
torture-strong: MINUTES = 30
torture-strong: ## Inject faults into strong tables on five real nodes and three read replicas for MINUTES (30): each kind of fault comes 50 times or more.
	$(GO) run ./cmd/kvnode torture --real --consistency strong --nodes 5 --replicas 3 --minutes $(MINUTES)

.PHONY: torture-sites
torture-sites: ## Inject faults into six real nodes in two sites for MINUTES (10), then as long into strong tables in three sites.
	$(GO) run ./cmd/kvnode torture --real --nodes 6 --sites 2 --storage disk --minutes $(MINUTES)
	$(GO) run ./cmd/kvnode torture --real --nodes 6 --sites 3 --consistency strong --minutes $(MINUTES)

.PHONY: power
power: ## Kill all three nodes at once, ROUNDS (300) times, while clients write to tables on disk and a content table; damage one disk in between.
	$(GO) run ./cmd/kvnode torture --real --nodes 3 --storage disk --content --faults power,bit-flip,lost-disk --episodes $(ROUNDS)

.PHONY: edits
edits: ## Let 16 clients in Go, Python, JavaScript and curl edit documents and a sum through faults for MINUTES (10): each edit must count once.
	MINUTES=$(MINUTES) internal/dev/scripts/edits.sh

.PHONY: memory
memory: $(if $(KVNODE),,build)
memory: ## Give three nodes of 512 MiB every kind of load, also when full and in a network split (Linux; ARGS='-limit 256 -run Alone').
	$(GO) test ./internal/dev/test/memorytest -v -count=1 -timeout 30m -kvnode "$(abspath $(or $(KVNODE),bin/kvnode))" $(ARGS)

.PHONY: containers
containers: ## Build the image, and run the Compose file and the Kubernetes manifests in namespaces (root, Linux, four minutes).
	internal/dev/scripts/containers.sh

.PHONY: capacity
capacity: ## Fill six small disks with a sharded table that none could hold, add a node, lose one, and drop the table (root, Linux, 10 GiB of memory, seven minutes).
	internal/dev/scripts/capacity.sh

##@ Measure

.PHONY: bench
bench: ## Run benchmarks (PKG=./engine/internal/replica BENCH=Receive BENCHTIME=5s).
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchtime $(BENCHTIME) -benchmem $(PKG)

.PHONY: bench-peers
bench-peers: ## Run the same work on kvnode, Redis, etcd and NATS (Linux, redis-server; ARGS='-only targets').
	@mkdir -p bin
	@$(GO) run -C internal/dev/bench . -json ../../../bin/bench-peers.json $(ARGS)

.PHONY: bench-indexes
bench-indexes: KEYS = 1000000
bench-indexes: ## Measure indexes, their builds and transforms on three nodes, with up to KEYS (1000000) keys (five minutes).
	$(GO) test ./internal/dev/test/systemtest -run '^$$' -bench '^Benchmark(Eventual)?Indexes$$' -benchtime 1x -timeout 30m -index-keys $(KEYS)

.PHONY: bench-content
bench-content: ## Measure content tables on real processes (Linux, 13 GiB of disk, five minutes; BENCH=Scan for one, ARGS='-content-scale 0.01').
	$(GO) build -o bin/kvnode ./cmd/kvnode
	$(GO) test -C internal/dev/bench -run '^$$' -bench '^BenchmarkContent($(BENCH))' -benchtime 1x $(ARGS)

.PHONY: bench-backup
bench-backup: ## Measure what a continuous backup costs the node and the follower (Linux, five minutes; BENCH=Increment for one).
	$(GO) build -o bin/kvnode ./cmd/kvnode
	$(GO) test -C internal/dev/bench -run '^$$' -bench '^BenchmarkBackup($(BENCH))' -benchtime 1x -timeout 30m

.PHONY: bench-cache
bench-cache: build
bench-cache: ## Compare the hit rate of a table that evicts with Redis's allkeys-lru (Linux, redis-server, a minute).
	$(GO) test -C internal/dev/bench -run '^$$' -bench '^BenchmarkCache$$' -benchtime 1x

.PHONY: bench-sites
bench-sites: build
bench-sites: ## Measure latency, traffic and repair between two sites on real processes (Linux, two minutes; BENCH=Repair for one).
	$(GO) test -C internal/dev/bench -run '^$$' -bench '^BenchmarkSites($(BENCH))' -benchtime 1x -v $(ARGS)

.PHONY: bench-devices
bench-devices: build
bench-devices: ## Measure the traffic, memory and processor time of offline devices on real processes (Linux, 15 minutes; BENCH=Idle for one).
	$(GO) test -C internal/dev/bench -run '^$$' -bench '^BenchmarkDevices($(BENCH))' -benchtime 1x -timeout 30m -v $(ARGS)

.PHONY: bench-browsers
bench-browsers: ## Measure kvnode/offline beside PouchDB (Node.js 26, Chromium, CouchDB).
	BROWSERS=chromium internal/dev/scripts/browsers.sh bench

# SQLite's binding is compiled here, with the headers that came with Node.js, so that no binary is downloaded.
TYPING_SQLITE := internal/dev/bench/typing/node_modules/better-sqlite3
$(TYPING_SQLITE)/build/Release/better_sqlite3.node: internal/dev/bench/typing/package-lock.json
	npm ci --prefix internal/dev/bench/typing --prefer-offline --ignore-scripts --no-audit --no-fund
	npm run --prefix $(TYPING_SQLITE) --silent build-release -- --loglevel=error --nodedir="$$(node -p 'path.resolve(process.execPath, "../..")')" >/dev/null

.PHONY: bench-typing
bench-typing: build $(TYPING_SQLITE)/build/Release/better_sqlite3.node
bench-typing: ## Measure typists beside y-websocket and Hocuspocus, and publish that unless there are ARGS (Linux, Node.js 26, g++; 6 minutes).
	node internal/dev/bench/typing/main.js --kvnode bin/kvnode $(or $(ARGS),--json bin/typing.json --publish .)

.PHONY: snapshot
snapshot: MIB = 512
snapshot: ## Give a new node a strong table of MIB (512) mebibytes, and print its peak memory (Linux; takes four times that on disk).
	internal/dev/scripts/sizes.sh snapshot $(MIB)

.PHONY: merges
merges: ## Merge the real files in the folder CASES with json-merge, text-merge and git, and measure the fuel of the worst inputs.
	KVNODE_FULL_TESTS=1 $(GO) test -count=1 -v -run 'RealMerges|FuelPerByte' ./internal/dev/test/documenttest -cases "$(abspath $(or $(CASES),$(error set CASES to a folder; see docs/internals/contributing.md)))"

.PHONY: typing
typing: ## Replay the recorded typing in the folder TRACES through two nodes, under each rule of text-merge.
	internal/dev/scripts/typing.sh "$(abspath $(or $(TRACES),$(error set TRACES to a folder; see docs/internals/contributing.md)))"
