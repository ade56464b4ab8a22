# Every check of the project, in the order in which they run. docs/internals/contributing.md explains the tiers, and `.ci/run --list` shows what CI
# would select now. A step has these fields:
#
#   tier      check, always, changed or release.
#   run       A bash script. It runs in the root of the repository with -euo pipefail, and with these variables:
#               KVNODE       the binary of the step "build"
#               SEED         a number that is derived from the commit, or random in a release
#               CHANGED      the paths that have selected the step, or nothing if it must check everything
#               GO_PACKAGES  the changed packages in `make check`, and otherwise ./...
#   release   What a release runs instead.
#   limit     It ends a step that hangs, and leaves room for a cold cache on a machine of a third of the usual speed.
#   idle      Run beside the later steps, at the lowest priority. The result must not depend on real time.
#   needs     Earlier steps that must run, and pass, first.
#   packages  Debian packages to install, unless there is a program of that name.
#   guards    Paths whose change selects the step: "dir/" is all below it, "**/NAME" a name in any directory, "*" a part of one name,
#             and "$NAME" one of the groups.
#   imports   Go packages. A change of them, their tests, or anything that they import selects the step.
#
# Give each step of the tier "changed" a fault in faults.yaml.

# What every step may rely on, besides Go and git.
packages: [make, gcc, libc6-dev, curl, jq, procps, python3]

# A change of these paths selects all of CI's steps. So does a change of any path that is neither unguarded nor in some step's guards;
# imports and patterns that start with **/ do not count for that.
everything: [.ci/run, .ci/steps.yaml, internal/ci/, Makefile, go.mod, go.sum, scripts/lib.sh]

# The steps that always run check these paths, or only a release or a person does.
unguarded:
  - "*.md"
  - .ci/faults.yaml
  - .ci/lint.sh
  - .gitignore
  - .golangci.yml
  - LICENSE
  - docs/
  - internal/test/documenttest/
  - internal/test/manual/
  - internal/test/nodetest/
  - internal/test/porttest/
  - internal/test/proptest/
  - internal/test/replaytest/
  - internal/test/systemtest/
  - internal/test/testsize/
  - internal/test/wordlint/
  - scripts/births.sh
  - scripts/capacity.sh
  - scripts/deb.sh
  - scripts/defects.sh
  - scripts/goget.sh
  - scripts/repeat.sh
  - scripts/upgrade.sh
  - scripts/upgrade/
  - testdata/
  - tools/go.*

groups:
  # What every real node and command goes through, whatever its tables are.
  node:
    - "*.go"
    - access/
    - cli/*.go
    - cli/completion/
    - cli/internal/
    - cmd/
    - input/
    - internal/datadir/
    - internal/format/strictjson/
    - internal/format/units/
    - internal/gateway/
    - internal/health/
    - internal/kinds/
    - internal/memlimit/
    - internal/node/
    - internal/restoring/
    - internal/router/
    - internal/security/
    - internal/tablerules/
    - internal/util/caller/
    - internal/util/forgetdelay/
    - internal/util/logqueue/
    - internal/util/requeststats/
    - internal/util/reword/
    - internal/util/wait/
    - kv/
    - rest/
  # The engine also keeps the members and the list of tables, so every node depends on it.
  eventual: [clock/, engine/, internal/format/jsonindex/, internal/format/overlap/, internal/journal/, internal/memindex/, internal/owned/,
    internal/util/bufpool/, internal/util/partial/]
  strong: [strong/, internal/format/bag/, internal/format/jsonindex/, internal/lock/, internal/util/readshare/, internal/util/sharddelay/]
  network: [bus/, certs/]
  storage: [disk/, internal/content/, internal/format/mediatype/]
  plugins: [plugins/, internal/functions/, internal/handlers/, internal/test/sumhandler/]
  redis: [internal/redis/, internal/format/resp/]
  replicas: [readreplica/, internal/device/, internal/feed/, internal/format/varfield/]
  torture: [cli/torture/, internal/test/restorecheck/]

steps:
  # Format and lint come first, since they are quick.

  - name: sizes
    about: No file is larger than 1 MB, apart from a short list.
    tier: check
    run: .ci/lint.sh sizes
    limit: 2m

  - name: format
    about: The Go files are formatted.
    tier: check
    run: make fmt-check
    limit: 10m

  - name: shellcheck
    about: Lint all shell scripts.
    tier: check
    run: .ci/lint.sh shell
    packages: [shellcheck]
    limit: 5m

  - name: python
    about: Lint all Python files, and type-check the client.
    tier: check
    run: .ci/lint.sh python
    packages: [python3-flake8, python3-mypy]
    limit: 5m

  - name: javascript
    about: Lint all JavaScript files, and type-check the client and the console.
    tier: check
    run: .ci/lint.sh javascript
    packages: [npm]
    limit: 10m

  - name: guests
    about: The plugins and SDKs in C, C++, Rust and Zig are formatted.
    tier: check
    run: .ci/lint.sh guests
    packages: [clang-format, rustfmt]
    limit: 10m

  - name: lint
    about: Check for retired words, and lint the Go code of all modules, with its tests.
    tier: check
    run: make lint
    limit: 24m

  - name: vet
    about: Type-check and vet the Go code.
    tier: check
    run: make vet
    limit: 15m

  - name: build
    about: Build the binary that the other steps use.
    tier: check
    run: make build
    limit: 15m

  - name: mutants-apply
    about: The patch of every mutant still applies.
    tier: check
    run: go test ./engine/enginetest/mutate -run TablesFit
    limit: 5m

  - name: test
    about: The tests, as the README runs them.
    tier: check
    run: go test ./...
    limit: 30m

  - name: race
    about: The tests under the race detector; in `make check`, only those of the packages that differ from the upstream branch.
    tier: check
    run: if [[ -n $GO_PACKAGES ]]; then make race PKG="$GO_PACKAGES"; else echo "no package has changed"; fi
    limit: 40m

  - name: test-full
    about: The tests at their full size, which includes fixed seeds of every simulation and their replay.
    tier: always
    run: make test-full
    release: KVNODE_FRESH_SEEDS=1 GOFLAGS="$GOFLAGS -count=1" make test-full
    packages: [redis-server, zsh, fish]
    limit: 40m

  # This rewrites files that are compiled in, so it comes before the idle steps.
  - name: modules
    about: The committed WebAssembly modules of the tests are what their sources compile to.
    tier: changed
    run: |
      sums() { git ls-files -z '*.wasm' | xargs -0 cksum; }
      before=$(sums)
      make modules
      diff <(echo "$before") <(sums) || { echo "these modules were out of date, and have been rebuilt: commit them"; exit 1; }
    guards: [testdata/modules/, plugins/sdk/, plugins/abitest/, internal/test/sumhandler/, cli/torture/workload/plugin/]
    packages: [wabt, clang, lld]
    limit: 6m

  # These use the time that the steps with real nodes spend waiting.

  - name: dist
    about: Build binaries and packages for Linux and Windows, and in a release also for macOS.
    tier: changed
    run: make dist TARGETS="linux/amd64 windows/amd64"
    release: make dist TARGETS="linux/amd64 darwin/arm64 windows/amd64"
    # Any Go file can fail to compile for another system.
    guards: ["**/*.go", packaging/, scripts/dist.sh, scripts/package-version.sh, tools/nfpm/, LICENSE]
    idle: true
    limit: 80m

  - name: fuzz-build
    about: Compile the instrumented packages that the fuzzers need.
    tier: release
    run: make fuzz-build
    idle: true
    limit: 40m

  - name: seeds
    about: A few histories of the simulations, with seeds that are derived from the commit.
    tier: always
    run: make seeds
    release: make seeds SCALE=5
    needs: [build]
    idle: true
    limit: 40m

  - name: model
    about: 2,000 histories of replicas without an engine.
    tier: changed
    run: go test ./engine/enginetest/model -run 'TestHistories$' -histories 2000
    imports: [./engine/enginetest/model]
    idle: true
    limit: 40m

  - name: histories
    about: 300 histories of eventual tables, in which every kind of fault must occur, and 60 with sites.
    tier: changed
    run: go test -timeout 40m ./engine/sim -run 'TestHistories$|TestSitesKeep' -sim.histories 300 -sim.sites 60
    imports: [./engine/sim]
    idle: true
    limit: 40m

  - name: disk
    about: 300 histories of eventual tables on disk.
    tier: changed
    run: '"$KVNODE" torture --storage disk --seed 1001 --seeds 300'
    imports: [./engine/sim]
    guards: [cli/internal/torturecmd/]
    needs: [build]
    idle: true
    limit: 40m

  - name: strong
    about: 1,000 histories of strong tables.
    tier: changed
    run: '"$KVNODE" torture --consistency strong --seed 1 --seeds 1000'
    imports: [./strong/sim]
    guards: [cli/internal/torturecmd/]
    needs: [build]
    idle: true
    limit: 40m

  - name: shards
    about: 100 histories of sharded tables.
    tier: changed
    run: make histories-shards FIRST=1 HISTORIES=100
    imports: [./strong/sim]
    idle: true
    limit: 40m

  # Real nodes.

  - name: upgrade
    about: A rolling upgrade from the released commit, under load.
    tier: always
    run: make upgrade
    needs: [build]
    packages: [npm, redis-tools]
    limit: 15m

  - name: torture
    about: Inject faults into three real nodes with eventual tables, and two read replicas.
    tier: always
    run: '"$KVNODE" torture --real --nodes 3 --replicas 2 --minutes 0.35'
    needs: [build]
    limit: 6m

  - name: voters
    about: The same with strong tables.
    tier: always
    run: '"$KVNODE" torture --real --consistency strong --nodes 3 --replicas 2 --episodes 3 --faults kill,leave,stop,cut,split,oneway,power'
    needs: [build]
    limit: 15m

  - name: demo
    about: The demo runs to its end.
    tier: changed
    run: '"$KVNODE" demo'
    guards: [$node, $eventual, $strong, $network, $plugins]
    needs: [build]
    limit: 6m

  - name: power
    about: Kill all nodes at once, ten times, and damage disks in between.
    tier: changed
    run: '"$KVNODE" torture --real --nodes 3 --storage disk --content --faults power,bit-flip,lost-disk --episodes 10'
    guards: [$node, $eventual, $storage, $network, $torture]
    needs: [build]
    limit: 6m

  - name: edits
    about: Clients in four languages edit documents during faults, and each edit must count once.
    tier: changed
    run: make edits MINUTES=0.4
    guards: [$node, $eventual, $storage, $network, $plugins, $torture, clients/, scripts/edits.sh, scripts/edits/]
    needs: [build]
    packages: [npm]
    limit: 6m

  - name: sites
    about: Cut off and destroy one of two sites of real nodes, and run the demo of two regions.
    tier: changed
    run: |
      "$KVNODE" torture --real --sites 2 --nodes 4 --storage disk --clients 1 --faults cut-site,destroy-site --episodes 2
      "$KVNODE" demo --sites
    guards: [$node, $eventual, $network, $redis, $torture]
    needs: [build]
    limit: 6m

  - name: devices
    about: Devices edit during faults, and either end is killed at each step of a push.
    tier: changed
    run: '"$KVNODE" torture --real --devices 2 --nodes 3 --storage disk --clients 1 --episodes 2'
    guards: [$node, $eventual, $storage, $replicas, $torture]
    needs: [build]
    limit: 8m

  - name: split
    about: Split a cluster in network namespaces.
    tier: changed
    run: make split
    guards: [$node, $eventual, $network, $plugins, clients/python/, scripts/split.sh, scripts/split/]
    needs: [build]
    packages: [iproute2, iptables]
    limit: 24m

  - name: slow
    about: Send large values over slow links.
    tier: changed
    run: make slow
    guards: [$node, $eventual, $network, scripts/slow.sh, scripts/split/]
    needs: [build]
    packages: [iproute2, iptables]
    limit: 15m

  - name: switchover
    about: Switch a cluster to TLS and to a new secret, under load.
    tier: changed
    run: make switchover
    guards: [$node, $eventual, $network, docs/operations/routes.md, scripts/switchover.sh]
    needs: [build]
    packages: [iproute2, openssl, tcpdump]
    limit: 9m

  - name: full
    about: One of three disks fills while clients write.
    tier: changed
    run: scripts/full.sh
    guards: [$node, $eventual, $storage, scripts/full.sh, scripts/split/]
    needs: [build]
    packages: [iproute2, iptables]
    limit: 6m

  - name: space
    about: All disks fill, and a drop frees them.
    tier: changed
    run: scripts/space.sh
    guards: [$node, $eventual, $strong, $storage, scripts/space.sh]
    needs: [build]
    limit: 10m

  - name: memory
    about: Three nodes stay within their memory under every kind of load, when both sides of a network split fill up.
    tier: changed
    run: make memory ARGS='-run Split -duration 2s -slowdown 10'
    release: make memory ARGS='-slowdown 10'
    guards: [$node, $eventual, $strong, $network, $storage, $plugins, $redis, internal/test/memorytest/]
    needs: [build]
    limit: 20m

  - name: raft-log
    about: The Raft log stays within a small disk.
    tier: changed
    run: make raft-log
    guards: [$node, $strong, $storage, scripts/sizes.sh]
    needs: [build]
    limit: 10m

  - name: proxy
    about: Use a node through nginx.
    tier: changed
    run: make proxy
    guards: [$node, $eventual, $strong, docs/reference/http.md, scripts/proxy.sh]
    needs: [build]
    packages: [nginx-light]
    limit: 6m

  - name: console
    about: Test the web console in a browser.
    tier: changed
    run: make console
    guards: [$node, $eventual, $strong, $plugins, $redis, $replicas, internal/console/, internal/content/, clients/javascript/, scripts/console.sh]
    needs: [build]
    packages: [chromium, npm, redis-tools]
    limit: 20m

  - name: clients
    about: Package and test the JavaScript and Python clients.
    tier: changed
    run: make clients
    guards: [$node, $eventual, $strong, $plugins, $replicas, internal/content/, clients/, docs/guides/clients.md, testdata/modules/, testdata/released/,
      docs/guides/client-tasks.md, scripts/clients.sh, scripts/released/]
    needs: [build]
    packages: [npm, python3-flake8, python3-mypy, python3-build, python3-pip, python3-setuptools, python3-wheel]
    limit: 20m

  - name: tutorial
    about: Follow the tutorial, and compare the output with the page.
    tier: changed
    run: make tutorial
    guards: [$node, $eventual, $strong, $plugins, clients/python/, docs/start/tutorial.md, scripts/tutorial.sh]
    needs: [build]
    limit: 10m

  - name: redis
    about: Redis libraries use three nodes, which are killed in turn.
    tier: changed
    run: make redis-clients
    guards: [$node, $eventual, $strong, $network, $redis, clients/.flake8, scripts/redis-clients.sh, scripts/redis-clients/]
    needs: [build]
    packages: [npm, redis-tools, python3-flake8, python3-django, python3-django-redis, python3-redis, php-cli, php-redis, php-symfony-cache]
    limit: 10m

  - name: containers
    about: Build the image, and run the Compose file and the Kubernetes manifests in namespaces.
    tier: changed
    run: scripts/containers.sh short
    guards: [$node, $eventual, $strong, $network, $redis, $replicas, packaging/Dockerfile, packaging/compose.yaml, packaging/kubernetes/,
      docs/operations/containers.md, scripts/containers.sh, scripts/containers/]
    needs: [build]
    packages: [buildah, dnsmasq-base, iproute2, iptables, python3-yaml, redis-tools]
    limit: 20m

  - name: monitoring
    about: Test the alerting rules and the dashboard's queries.
    tier: changed
    run: make monitoring
    guards: [packaging/monitoring/, scripts/monitoring.sh]
    packages: [prometheus]
    limit: 2m

  - name: peers
    about: Run each benchmark briefly, and check its results.
    tier: changed
    run: make bench-short
    guards: [$node, $eventual, $strong, $network, $storage, $plugins, $redis, $replicas, bench/, testdata/modules/]
    packages: [npm, redis-server]
    limit: 30m

  - name: bootstrap
    about: Bootstrap strong tables, and lose nodes and disks.
    tier: release
    run: make births
    needs: [build]
    limit: 15m

  - name: defects
    about: The torture test finds three known defects of strong tables.
    tier: release
    run: make torture-defects
    limit: 70m

  # Plugins.

  - name: corpus
    about: Load 10,000 damaged modules.
    tier: changed
    run: make corpus
    imports: [./plugins]
    guards: [plugins/, testdata/modules/]
    limit: 24m

  - name: arm64
    about: Handlers give the same results on arm64, in an emulator.
    tier: changed
    run: make arm64
    imports: [./plugins/plugintest/outcomes/print]
    guards: [plugins/, scripts/arm64.sh]
    packages: [qemu-user-static]
    limit: 15m

  - name: handlers
    about: Test the SDKs and examples in all languages.
    tier: changed
    run: |
      scripts/toolchains.sh c cpp rust zig assemblyscript javascript wat
      make handlers
    imports: [./plugins/abitest/cmd/abitest, ./plugins/examples/rebuild]
    guards: [plugins/, cli/internal/plugin/, testdata/golden/, scripts/handlers.sh, scripts/toolchains.sh]
    limit: 40m

  - name: fuzz-handlers
    about: Fuzz json-merge and text-merge under the sanitizers.
    tier: changed
    run: make fuzz-handlers
    guards: [plugins/examples/jsonmerge/, plugins/examples/textmerge/, plugins/sdk/c/, scripts/fuzz-handlers.sh]
    packages: [clang, libclang-rt-dev]
    limit: 10m

  - name: platform
    about: Create, build and install a handler and a function in each language.
    tier: changed
    run: |
      scripts/toolchains.sh c cpp rust zig assemblyscript javascript wat
      scripts/platform.sh go rust c cpp assemblyscript zig javascript wat
    guards: [$node, $eventual, $strong, $plugins, scripts/platform.sh, scripts/toolchains.sh]
    needs: [build]
    limit: 30m

  # These come last, when the idle steps have had their time.

  - name: deb
    about: Install, upgrade and purge the Debian package on a bare system.
    tier: release
    # The script takes the address of its mirror from apt's lists.
    run: apt-get update -qq && make deb
    needs: [dist]
    packages: [debootstrap, systemd-container]
    limit: 20m

  - name: mutate
    about: The tests catch the mutants of the changed files, or all mutants.
    tier: changed
    run: go run ./engine/enginetest/mutate -changed "$CHANGED"
    guards: ["**/*.go", "**/*.txt", engine/, strong/]
    limit: 30m

  - name: fuzz
    about: Run each fuzzer briefly.
    tier: release
    run: make fuzz FUZZTIME=3s
    needs: [fuzz-build]
    limit: 30m
