# Every check of the project. docs/internals/contributing.md explains how they are run. A step has these fields:
#
#   in        Its suites: either gate (CI) or long (`make long`), and also check if `make check` runs it. A release needs every step.
#   run       A bash script. It runs in the root of the repository with -euo pipefail, and with these variables:
#               KVNODE       the binary of the step "build"
#               SEED         a number that is derived from the commit, or random in a release
#               GO_PACKAGES  the changed packages in `make check`, and otherwise ./...; in a split step, those of its part
#               ONLY_CHANGED true if GO_PACKAGES is limited to the changed packages, and otherwise false
#   release   What a release runs instead.
#   limit     It ends a long step that hangs, and leaves room for a cold cache on a machine of a third of the usual speed.
#   needs     Earlier steps that must run, and pass, first.
#   packages  Debian packages to install, unless there is a program of that name.
#   split     If true, the step becomes one step for each of the parts below, such as race-engine.
#   inputs    The files whose change makes a release repeat the step. Without this field, that is every file. With it, they are:
#               - the inputs of the steps that it needs, and the tests and files of its part
#               - programs: Go packages, with all that they import and embed on any system
#               - tests: the same with their tests, the files beside those, and their testdata
#               - files: files, directories, or patterns with *
#               - every path with a slash that those tests spell out, or its command, or a script that the command or files reach
#             So {} is often enough. State the paths that a script or a test computes, or that a page of the manual uses.
#             An input that matches nothing is an error.

# The gate fails if it has not finished by then. This leaves room for empty caches on a machine of half the usual speed.
deadline: 70m

# What every step may rely on, besides Go and git.
packages: [make, gcc, libc6-dev, curl, jq, procps, python3]

# The inputs of every step.
inputs: [go.mod, go.sum, Makefile, .gitattributes, .gitignore, .ci/run, internal/dev/ci/runner.go]

# A Go package belongs to the first part that matches it. The files are inputs that its tests do not spell out.
parts:
  # The tests of the command line read files all over the repository, and so do these others.
  - name: cli
    packages: [
      ., ./cli/..., ./clients/..., ./cmd/..., ./internal/dev/scripts/..., ./engine/enginetest/mutate, ./internal/dev/ci, ./internal/model/kinds,
      ./internal/dev/test/enginerules, ./internal/dev/test/manual, ./internal/dev/test/proptest, ./internal/dev/test/wordlint,
    ]
    files: [.]
  - {name: engine, packages: [./engine/...], files: [testdata/modules]}
  - {name: strong, packages: [./internal/strong/...], files: [testdata/modules]}
  - {name: plugins, packages: [./plugins/...], files: [plugins, testdata/modules]}
  - {name: system, packages: [./internal/dev/test/systemtest/...], files: [testdata]}
  - {name: other, packages: [./...], files: [plugins/examples, testdata]}

steps:
  # The gate must stay within 15 minutes on two cores, or 30 with empty caches. To add a step, make room for it.
  # The gate is the same for every commit. Selecting steps by the changed paths would save little, because every
  # real node uses the engine, the bus and the command line. The price is that a defect which only a long step
  # finds shows some commits later. Start `git bisect` at the commit that .ci/passed names for that step.

  - name: sizes
    about: No file is larger than 1 MB, apart from a short list.
    in: [gate, check]
    run: .ci/lint.sh sizes

  - name: inputs
    about: Every input of a long step exists.
    in: [gate, check]
    run: bin/ci --affected . >/dev/null

  - name: format
    about: The Go files are formatted.
    in: [gate, check]
    run: internal/dev/scripts/golangci-lint.sh fmt --diff || { echo "not formatted; run make fmt"; exit 1; }

  - name: shellcheck
    about: Lint all shell scripts.
    in: [gate, check]
    run: .ci/lint.sh shell
    packages: [shellcheck]

  - name: python
    about: Lint all Python files, and type-check the client.
    in: [gate, check]
    run: .ci/lint.sh python
    packages: [python3-flake8, python3-mypy]

  - name: javascript
    about: Lint all JavaScript files, and type-check the client and the console.
    in: [gate, check]
    run: .ci/lint.sh javascript
    packages: [npm]

  - name: guests
    about: The plugins and SDKs in C, C++, Rust and Zig are formatted.
    in: [gate, check]
    run: .ci/lint.sh guests
    packages: [clang-format, rustfmt]

  - name: build
    about: Build the binary that the other steps use.
    in: [gate, check]
    run: make build
    inputs: {programs: [./cmd/kvnode]}

  - name: compiled
    about: A package that uses kvnode compiles few functions that it did not write.
    in: [gate, check]
    run: internal/dev/scripts/compiled.sh

  - name: released
    about: The promised names of the last release still exist, in Go, Python and JavaScript.
    in: [gate, check]
    run: internal/dev/scripts/released/check.sh
    packages: [npm]

  - name: lint
    about: Check for retired words, and lint and vet the Go code of all modules, with its tests.
    in: [gate, check]
    run: make lint

  - name: test
    about: README's test command, with the build flags of .ci/run.
    in: [gate, check]
    run: go test ./...

  - name: offline
    about: The browser's device follows its rules, agrees with the Go queue in random scenarios, and syncs with a real node.
    in: [gate]
    run: |
      node clients/javascript/pack-handlers.js
      for name in rules feed random folds short editor own-rules own-shapes checks held return long; do node "clients/javascript/test/offline-$name.test.js"; done
      node clients/javascript/test/testing.test.js
      node clients/javascript/test/typists/trials.test.js
    needs: [build]
    packages: [npm]

  - name: edits
    about: Clients in four languages edit documents during faults, and each edit must count once.
    in: [gate]
    run: make edits MINUTES=0.4
    needs: [build]
    packages: [npm]

  - name: voters
    about: Inject faults into three real nodes with a strong table, and two read replicas.
    in: [gate]
    run: '"$KVNODE" torture --real --consistency strong --nodes 3 --replicas 2 --episodes 3 --faults kill,leave,stop,cut,split,oneway,power'
    needs: [build]

  # Long steps: the Go tests.

  - name: race
    about: The tests under the race detector; in `make check`, only those of the packages that a push would change.
    in: [long, check]
    # Go's cached results would make the time in .ci/passed too short for the next run.
    run: |
      $ONLY_CHANGED || GOFLAGS+=" -count=1"
      if [[ -n $GO_PACKAGES ]]; then make race PKG="$GO_PACKAGES"; else echo "no package has changed"; fi
    split: true
    inputs: {}
    limit: 70m

  - name: test-full
    about: The tests at their full size, which includes fixed seeds of every simulation and their replay.
    in: [long]
    run: GOFLAGS="$GOFLAGS -count=1" make test-full PKG="$GO_PACKAGES"
    release: KVNODE_FRESH_SEEDS=1 GOFLAGS="$GOFLAGS -count=1" make test-full PKG="$GO_PACKAGES"
    split: true
    packages: [redis-server, zsh, fish]
    inputs: {}
    limit: 70m

  - name: mutate
    about: The simulations and checkers catch every mutant.
    in: [long]
    run: make mutate
    inputs:
      programs: [./engine/enginetest/mutate]
      tests: [
        ./cli/internal/torture/internal/replicacheck, ./engine, ./engine/enginetest/model, ./engine/internal/merge, ./engine/internal/replica, ./engine/sim,
        ./internal/features/content, ./internal/sync/device/queue, ./internal/sync/device/store, ./internal/sync/feed/follower, ./internal/features/history,
        ./internal/features/lock, ./internal/features/owned, ./internal/features/redis, ./internal/dev/test/systemtest, ./internal/strong/sim,
      ]
      files: [engine/enginetest/mutate/testdata, testdata]
    limit: 120m

  - name: fuzz
    about: Run each fuzzer briefly.
    in: [long]
    run: make fuzz FUZZTIME=3s
    limit: 70m

  # Simulations.

  - name: seeds
    about: A few histories of the simulations, with seeds that are derived from the commit.
    in: [long]
    run: make seeds
    release: make seeds SCALE=5
    needs: [build]
    inputs: {tests: [./engine/enginetest/model, ./engine/internal/merge, ./engine/sim, ./internal/strong/sim], files: [testdata/modules]}
    limit: 40m

  - name: model
    about: 2,000 histories of replicas without an engine.
    in: [long]
    run: go test ./engine/enginetest/model -run 'TestHistories$' -histories 2000
    inputs: {tests: [./engine/enginetest/model]}
    limit: 40m

  - name: histories
    about: 300 histories of eventual tables, in which every kind of fault must occur, and 60 with sites.
    in: [long]
    run: go test -timeout 40m ./engine/sim -run 'TestHistories$|TestSitesKeep' -sim.histories 300 -sim.sites 60
    inputs: {tests: [./engine/sim], files: [testdata/modules]}
    limit: 40m

  - name: disk
    about: 300 histories of eventual tables on disk.
    in: [long]
    run: '"$KVNODE" torture --storage disk --seed 1001 --seeds 300'
    needs: [build]
    inputs: {}
    limit: 40m

  - name: strong
    about: 1,000 histories of strong tables.
    in: [long]
    run: '"$KVNODE" torture --consistency strong --seed 1 --seeds 1000'
    needs: [build]
    inputs: {}
    limit: 40m

  - name: shards
    about: 100 histories of sharded tables.
    in: [long]
    run: make histories-shards FIRST=1 HISTORIES=100
    inputs: {tests: [./internal/strong/sim]}
    limit: 40m

  - name: typists
    about: In 2,000 trials, two to ten people type at one spot, with typos and offline spells. Each line stays whole.
    in: [long]
    run: |
      node clients/javascript/pack-handlers.js
      TRIALS=2000 node clients/javascript/test/typists/trials.test.js
    packages: [npm]
    inputs: {files: [clients/javascript, plugins/examples, internal/plugintools/builtin/previous]}
    limit: 45m

  # Real nodes.

  - name: upgrade
    about: A rolling upgrade from the last release under load, and one with end users, a schema and pending writes in a browser.
    in: [long]
    run: |
      internal/dev/scripts/upgrade.sh
      internal/dev/scripts/upgrade/browser.sh
    needs: [build]
    packages: [chromium, npm, redis-tools, xz-utils]
    inputs: {files: [testdata/modules, internal/dev/scripts/upgrade, internal/server/console/package.json]}
    limit: 40m

  - name: cold-starts
    about: The data directories, the backup and the device of every release open whole. A node from before 0.4.0 is refused.
    in: [long]
    run: |
      for sample in testdata/releases/*.tar.xz; do internal/dev/scripts/upgrade.sh --cold "$(basename "$sample" .tar.xz)"; done
      internal/dev/scripts/upgrade/unsupported.sh
    needs: [build]
    packages: [npm, redis-tools, xz-utils]
    inputs: {files: [testdata/releases, internal/dev/scripts/upgrade]}
    limit: 30m

  - name: torture
    about: Inject faults into three real nodes with eventual tables, and two read replicas.
    in: [long]
    run: '"$KVNODE" torture --real --nodes 3 --replicas 2 --minutes 0.35'
    needs: [build]
    inputs: {}
    limit: 6m

  - name: demo
    about: The demo runs to its end.
    in: [long]
    run: '"$KVNODE" demo'
    needs: [build]
    inputs: {}
    limit: 6m

  - name: power
    about: Kill all nodes at once, ten times, and damage disks in between.
    in: [long]
    run: '"$KVNODE" torture --real --nodes 3 --storage disk --content --faults power,bit-flip,lost-disk --episodes 10'
    needs: [build]
    inputs: {}
    limit: 6m

  - name: sites
    about: Cut off and destroy one of two sites of real nodes, and run the demo of two regions.
    in: [long]
    run: |
      "$KVNODE" torture --real --sites 2 --nodes 4 --storage disk --clients 1 --faults cut-site,destroy-site --episodes 2
      "$KVNODE" demo --sites
    needs: [build]
    inputs: {}
    limit: 6m

  - name: devices
    about: Devices edit during faults, and either end is killed at each step of a push.
    in: [long]
    run: '"$KVNODE" torture --real --devices 2 --nodes 3 --storage disk --clients 1 --episodes 2'
    needs: [build]
    inputs: {}
    limit: 8m

  - name: fault-model
    about: A link flaps while both sides save, and a node starts without its disk while it is cut off. Every edit counts once, and no key fails.
    in: [long]
    run: '"$KVNODE" torture --real --fault-model --nodes 3 --episodes 3'
    needs: [build]
    inputs: {}
    limit: 8m

  - name: saves
    about: People hold entries across faults, save them at nodes and a device, and repeat the saves. Each must count once.
    in: [long]
    run: internal/dev/scripts/saves.sh
    needs: [build]
    packages: [npm]
    inputs: {files: [clients/javascript/package.json]}
    limit: 12m

  - name: forms
    about: After 10,000 saves at nodes, a device and the browser's store, every field has its latest change.
    in: [long]
    run: '"$KVNODE" torture --real --forms --nodes 3 --devices 1 --storage disk --episodes 10'
    needs: [build]
    packages: [npm]
    inputs: {}
    limit: 12m

  - name: shop
    about: The shop's plugin in three languages merges orders from nodes, a device and Chromium. Totals, shipments and edits are right, and are not under json-merge.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh rust typescript
      internal/dev/scripts/shop.sh
    needs: [build]
    packages: [chromium, npm]
    inputs: {files: [clients/browsers/package.json, clients/browsers/package-lock.json, internal/server/console/package.json, internal/dev/scripts/forms, testdata/shop]}
    limit: 30m

  - name: split
    about: Split a cluster in network namespaces.
    in: [long]
    run: internal/dev/scripts/split.sh
    needs: [build]
    packages: [iproute2, iptables]
    inputs: {}
    limit: 24m

  - name: slow
    about: Send large values over slow links.
    in: [long]
    run: internal/dev/scripts/slow.sh
    needs: [build]
    packages: [iproute2, iptables]
    inputs: {}
    limit: 15m

  - name: switchover
    about: Switch a cluster to TLS and to a new secret, under load.
    in: [long]
    run: internal/dev/scripts/switchover.sh
    needs: [build]
    packages: [iproute2, openssl, tcpdump]
    inputs: {}
    limit: 9m

  - name: full
    about: One of three disks fills while clients write.
    in: [long]
    run: internal/dev/scripts/full.sh
    needs: [build]
    packages: [iproute2, iptables]
    inputs: {}
    limit: 6m

  - name: space
    about: All disks fill, and a drop frees them.
    in: [long]
    run: internal/dev/scripts/space.sh
    needs: [build]
    inputs: {}
    limit: 10m

  - name: ten-users
    about: Ten end users do the worst that their limits allow at a node of 256 MiB, and an eleventh keeps saving, merging and uploading.
    in: [long]
    run: make memory ARGS='-run TenWorstUsers -limit 256 -ten-users 5m -slowdown 10'
    needs: [build]
    inputs: {tests: [./internal/dev/test/memorytest]}
    limit: 10m

  - name: new-accounts
    about: With the set-up of "Go live" at 512 MiB, 200 new accounts use all that their limits allow, and an established user keeps saving and uploading.
    in: [long]
    run: make memory ARGS='-run NewAccounts -new-accounts 5m -slowdown 10'
    needs: [build]
    inputs: {tests: [./internal/dev/test/memorytest], files: [docs/start/going-live.md]}
    limit: 10m

  - name: memory
    about: Three nodes stay within their memory under every kind of load, when both sides of a network split fill up, and beside an abusive end user.
    in: [long]
    run: make memory ARGS='-run "Split|WorstEndUser" -duration 2s -slowdown 10'
    release: make memory ARGS='-slowdown 10'
    needs: [build]
    inputs: {tests: [./internal/dev/test/memorytest]}
    limit: 20m

  - name: larger-than-memory
    about: Nodes of 256 MiB keep more documents than that through edits, a trap, kills, a join, a restore and a full disk. A release needs 25 GB of disk.
    in: [long]
    run: make memory ARGS='-run LargerThanMemory -limit 256 -size 15 -slowdown 10'
    release: make memory ARGS='-run LargerThanMemory -limit 256 -size 100 -slowdown 10 -timeout 120m'
    needs: [build]
    inputs: {tests: [./internal/dev/test/memorytest]}
    limit: 120m

  - name: raft-log
    about: The Raft log stays within a small disk.
    in: [long]
    run: internal/dev/scripts/sizes.sh log
    needs: [build]
    inputs: {}
    limit: 10m

  - name: proxy
    about: Use a node through nginx.
    in: [long]
    run: internal/dev/scripts/proxy.sh
    needs: [build]
    packages: [nginx-light]
    inputs: {}
    limit: 6m

  - name: console
    about: Test the web console in a browser.
    in: [long]
    run: internal/dev/scripts/console.sh
    needs: [build]
    packages: [chromium, npm, redis-tools]
    inputs: {files: [clients/javascript/package.json]}
    limit: 20m

  - name: end-users
    about: Log in at a real OpenID Connect server, let keys rotate and tokens expire, and use HTTP/2 in a browser.
    in: [long]
    run: internal/dev/scripts/end-users.sh
    needs: [build]
    packages: [chromium, npm]
    inputs: {files: [clients/javascript/package.json, docs/guides/end-users.md, docs/start/going-live.md]}
    limit: 10m

  - name: lost-server
    about: A server is lost while people work in Chromium, and is restored from SeaweedFS, also after faults of the follower and the bucket.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh seaweedfs
      internal/dev/scripts/lost-server.sh
    needs: [build]
    packages: [age, chromium, npm]
    inputs: {files: [clients/javascript/package.json]}
    limit: 20m

  - name: buckets
    about: Followers overlap at Garage and at a MinIO with versioning, files are removed and damaged, and each restore has every key.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh garage minio
      internal/dev/scripts/buckets.sh
    needs: [build]
    packages: [openssl]
    inputs: {}
    limit: 15m

  - name: work-orders
    about: The business application runs at three nodes, with 30 stores, Chromium and a back end. Orders change hands during faults, and their shape goes up.
    in: [long]
    run: internal/dev/scripts/work-orders.sh
    needs: [build]
    packages: [chromium, npm]
    inputs: {files: [docs/start/business-app.md, internal/server/console/package.json, internal/dev/scripts/orders]}
    limit: 20m

  - name: shapes
    about: A plugin that upgrades documents passes its tools and merges on a node, in TypeScript, Go and Rust.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh rust typescript
      internal/dev/scripts/shapes.sh
    needs: [build]
    packages: [jq]
    inputs: {files: [internal/dev/scripts/orders, testdata/shapes]}
    limit: 10m

  - name: browsers
    about: Test kvnode/offline, its example and its tutorial in Chromium and Firefox, over 150 ms of round trip, under three bundlers, and during faults.
    in: [long]
    run: internal/dev/scripts/browsers.sh
    needs: [build]
    packages: [chromium, firefox-esr, nginx-light, npm]
    inputs: {files: [internal/server/console/package.json]}
    limit: 60m

  - name: clients
    about: Package and test the JavaScript and Python clients.
    in: [long]
    run: internal/dev/scripts/clients.sh
    needs: [build]
    packages: [npm, python3-mypy, python3-build, python3-pip, python3-setuptools, python3-wheel]
    inputs: {tests: [./internal/sync/device/queue], files: [clients, packaging/clients.sh]}
    limit: 20m

  - name: tutorial
    about: Follow the tutorial, and compare the output with the page.
    in: [long]
    run: internal/dev/scripts/tutorial.sh
    needs: [build]
    inputs: {files: [clients/python/src]}
    limit: 10m

  - name: redis
    about: Redis libraries use three nodes, which are killed in turn.
    in: [long]
    run: internal/dev/scripts/redis-clients.sh
    needs: [build]
    packages: [npm, redis-tools, python3-flake8, python3-django, python3-django-redis, python3-redis, php-cli, php-redis, php-symfony-cache]
    inputs: {}
    limit: 10m

  - name: containers
    about: Build the image, and run the Compose file and the Kubernetes manifests in namespaces.
    in: [long]
    run: internal/dev/scripts/containers.sh short
    needs: [build]
    packages: [buildah, dnsmasq-base, iproute2, iptables, openssl, python3-yaml, redis-tools]
    inputs: {files: [packaging, internal/dev/tools/roots]}
    limit: 20m

  - name: monitoring
    about: Test the alerting rules and the dashboard's queries.
    in: [long]
    run: internal/dev/scripts/monitoring.sh
    packages: [prometheus]
    inputs: {}
    limit: 2m

  - name: peers
    about: Run each benchmark briefly, and check its results.
    in: [long]
    run: |
      go test -C internal/dev/bench .
      go run -C internal/dev/bench . -rounds 1 -tries 3 -duration 50ms -scale 0.005 -only 'core-get,core-put,put-all-64,further-node,ycsb-a,heal-conflicts,memory,idle,floor-1,start,join,function-hot-64,replica-feeds,replica-put,replica-copy,shards-exact,resp-script-16,resp-all-1,heal-json-merge,document-spread-1k,document-100k-hot,document-merge-*'
      make bench-typing ARGS='--only shared-2-100k,shared-10-5k,own-100-5k --rounds 1 --keys 5 --settle 120'
      node --test internal/dev/bench/typing/typing.test.js
    packages: [npm, redis-server, g++]
    inputs: {programs: [./cmd/kvnode], tests: [./internal/dev/bench/...], files: [internal/dev/bench, clients/javascript, plugins/examples, testdata/modules, README.md, docs/reference/performance.md]}
    limit: 30m

  - name: bootstrap
    about: Bootstrap strong tables, and lose nodes and disks.
    in: [long]
    run: internal/dev/scripts/births.sh
    needs: [build]
    inputs: {}
    limit: 15m

  - name: defects
    about: The torture test finds three known defects of strong tables.
    in: [long]
    run: internal/dev/scripts/defects.sh
    inputs: {programs: [./cmd/kvnode]}
    limit: 70m

  # Plugins.

  - name: modules
    about: The committed WebAssembly modules of the tests are what their sources compile to.
    in: [long]
    run: |
      sums() { git ls-files -z '*.wasm' | xargs -0 cksum; }
      before=$(sums)
      make modules
      diff <(echo "$before") <(sums) || { echo "these modules were out of date, and have been rebuilt: commit them"; exit 1; }
    packages: [wabt, clang, lld]
    inputs: {files: [testdata/modules, plugins/sdk/c, internal/dev/test/rulesplugin/testdata]}
    limit: 6m

  - name: corpus
    about: Load 10,000 damaged modules.
    in: [long]
    run: go test -v -run DamagedCopies ./plugins -mutants 10000 -large-mutants 100
    inputs: {tests: [./plugins], files: [testdata/modules]}
    limit: 24m

  - name: arm64
    about: Handlers give the same results on arm64, in an emulator.
    in: [long]
    run: internal/dev/scripts/arm64.sh
    packages: [qemu-user-static]
    inputs: {files: ['plugins/examples/*/*.wasm*', 'plugins/examples/*/*.json', testdata/modules]}
    limit: 15m

  - name: handlers
    about: Test the SDKs and examples in all languages.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh c cpp rust zig assemblyscript javascript wat
      internal/dev/scripts/handlers.sh
      go test ./plugins/examples -run WorstInputs -largest
    inputs: {programs: [./plugins/...], tests: [./plugins/examples], files: [plugins, testdata/modules]}
    limit: 40m

  - name: fuzz-handlers
    about: Fuzz json-merge and text-merge under the sanitizers.
    in: [long]
    run: internal/dev/scripts/fuzz-handlers.sh
    packages: [clang, libclang-rt-dev]
    inputs: {}
    limit: 10m

  - name: platform
    about: Create, build and install a handler and a function in each language.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh c cpp rust zig assemblyscript javascript wat
      internal/dev/scripts/platform.sh go rust c cpp assemblyscript zig javascript typescript wat
    needs: [build]
    inputs: {}
    limit: 30m

  - name: libraries
    about: The most used libraries for validation, dates, money and IDs answer in a module as in a unit test, in TypeScript, Go and Rust.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh rust typescript
      internal/dev/scripts/libraries.sh
    needs: [build]
    packages: [
      librust-bigdecimal-dev, librust-chrono-dev, librust-chrono-tz-dev, librust-humantime-dev, librust-regex+default-dev,
      librust-rust-decimal-dev, librust-semver-dev, librust-time-dev, librust-url-dev, librust-uuid-dev,
    ]
    inputs: {files: [testdata/libraries]}
    limit: 30m

  - name: newest-toolchains
    about: The SDKs, their probes and new projects build and pass their tests with the newest compilers. The other steps use the oldest.
    in: [long]
    run: internal/dev/scripts/newest-toolchains.sh
    needs: [build]
    packages: [g++, librust-serde-derive-dev, librust-serde-json-dev, npm]
    inputs: {programs: [./plugins/abitest/cmd/abitest], files: [plugins]}
    limit: 40m

  - name: orders
    about: Five handlers with libraries merge orders of up to 100 kB after a network split, and a panic names its line. Plugins with rules pass their checks.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh rust typescript
      internal/dev/scripts/orders.sh
    needs: [build]
    packages: [iproute2, iptables, protobuf-compiler, protoc-gen-go]
    inputs: {files: [docs/guides/handlers.md, internal/dev/scripts/orders, testdata/orders, testdata/shop]}
    limit: 40m

  # Packages.

  - name: dist
    about: Build binaries and packages for Linux and Windows, and in a release also for macOS.
    in: [long]
    run: make dist TARGETS="linux/amd64 windows/amd64 javascript python"
    release: make dist TARGETS="linux/amd64 darwin/arm64 windows/amd64 javascript python"
    packages: [npm, python3-build, python3-setuptools, python3-wheel]
    inputs: {programs: [./cmd/kvnode], files: [packaging, clients/javascript, clients/python, internal/dev/tools/nfpm, internal/dev/tools/roots, docs, plugins/sdk, CHANGELOG.md, LICENSE, README.md]}
    limit: 80m

  - name: deb
    about: Install, upgrade and purge the Debian package on a bare system.
    in: [long]
    # The script takes the address of its mirror from apt's lists.
    run: apt-get update -qq && internal/dev/scripts/deb.sh
    needs: [dist]
    packages: [debootstrap, systemd-container]
    inputs: {}
    limit: 20m

  - name: going-live
    about: Follow the page on going live on a bare system, with Caddy, an OpenID Connect server, SeaweedFS and Chromium.
    in: [long]
    run: |
      internal/dev/scripts/toolchains.sh seaweedfs
      apt-get update -qq
      internal/dev/scripts/going-live.sh
    needs: [dist]
    packages: [chromium, debootstrap, npm, systemd-container]
    inputs: {}
    limit: 20m

  - name: goget
    about: Install the command and import the library from a git URL.
    in: [long]
    run: internal/dev/scripts/goget.sh
    limit: 20m
