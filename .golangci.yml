# Lint rules of kvnode. `make lint` runs them.
version: "2"

run:
  modules-download-mode: readonly
  allow-serial-runners: true

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - copyloopvar
    - depguard
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - funlen
    - gochecknoglobals
    - gochecknoinits
    - gocognit
    - godoclint
    - godot
    - govet
    - ineffassign
    - misspell
    - modernize
    - nestif
    - nilerr
    - noctx
    - nolintlint
    - perfsprint
    - predeclared
    - revive
    - sloglint
    - staticcheck
    - testifylint
    - thelper
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign

  settings:
    # The import rules of docs/internals/architecture.md. They list what is forbidden, so a new package rarely needs an entry. A name
    # is a prefix, unless it ends in "$". Within one list, no prefix may cover another entry: depguard tries only the nearest.
    depguard:
      rules:
        # The layers. A rule names one layer, and the folders below it, which must not import it. The simulations and the helpers of
        # tests, whose folders end in "sim" and "test", count as internal/dev.
        below-cli:
          files: [$all, "!${config-path}/{cmd,cli}/**", &helpers "!${config-path}/**{test,/sim}/**", "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/cli$, desc: &upwards "imports point downwards"}, {pkg: github.com/kvnode/kvnode/cli/, desc: *upwards}]
        below-dev:
          files: [$all, "!${config-path}/{cmd,cli,internal/dev}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/dev, desc: *upwards}]
        below-root:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,internal/dev}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode$, desc: *upwards}]
        below-node:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,internal/{dev,node}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/node, desc: *upwards}]
        below-readreplica:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,readreplica,internal/{dev,node}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/readreplica, desc: *upwards}]
        below-server:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,readreplica,internal/{dev,node,server}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/server, desc: *upwards}]
        below-rest:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,readreplica,rest,internal/{dev,node,server}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/rest, desc: *upwards}]
        below-strong:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,readreplica,rest,internal/{dev,node,server,strong}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/strong, desc: *upwards}]
        below-engine:
          files: ["${config-path}/*/**.go", "!${config-path}/{cmd,cli,readreplica,rest,engine,internal/{dev,node,server,strong}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/engine, desc: *upwards}]
        below-plugintools:
          files: ["${config-path}/{plugins,bus,kv,clock,internal/{sync,features,users,model,base}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/plugintools, desc: *upwards}]
        below-plugins:
          files: ["${config-path}/{bus,kv,clock,internal/{sync,features,users,model,base}}/**", *helpers, "!$test"]
          list-mode: lax
          allow: [github.com/kvnode/kvnode/plugins/abi$] # it imports nothing of ours
          deny: [{pkg: github.com/kvnode/kvnode/plugins, desc: *upwards}]
        below-bus:
          files: ["${config-path}/{kv,clock,internal/{sync,features,users,model,base}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/bus, desc: *upwards}]
        below-sync:
          files: ["${config-path}/{kv,clock,internal/{features,users,model,base}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/sync, desc: *upwards}]
        below-features:
          files: ["${config-path}/{kv,clock,internal/{users,model,base}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/features, desc: *upwards}]
        below-users:
          files: ["${config-path}/{kv,clock,internal/{model,base}}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/users, desc: *upwards}]
        below-model:
          files: ["${config-path}/{kv,clock,internal/base}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/model, desc: *upwards}]
        below-kv:
          files: ["${config-path}/{clock,internal/base}/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/kv, desc: *upwards}]
        below-base:
          files: ["${config-path}/clock/**", *helpers, "!$test"]
          deny: [{pkg: github.com/kvnode/kvnode/internal/base, desc: *upwards}]
        # The parts of a node know each other only by interfaces, although their layers would allow more.
        engine:
          files: ["${config-path}/engine/**", "!${config-path}/**test/**", "!$test"]
          deny:
            - {pkg: github.com/kvnode/kvnode/bus, desc: &apart "the parts of a node do not import each other: declare an interface"}
            - {pkg: github.com/kvnode/kvnode/internal/base/disk, desc: *apart}
            - {pkg: github.com/kvnode/kvnode/plugins, desc: *apart}
        strong:
          files: ["${config-path}/internal/strong/**", "!${config-path}/**test/**", "!$test"]
          deny:
            - {pkg: github.com/kvnode/kvnode/bus, desc: *apart}
            - {pkg: github.com/kvnode/kvnode/engine, desc: *apart}
            - {pkg: github.com/kvnode/kvnode/plugins, desc: *apart}
        plugins:
          files: ["${config-path}/plugins/**", "!$test"]
          deny:
            - {pkg: github.com/kvnode/kvnode/bus, desc: *apart}
            - {pkg: github.com/kvnode/kvnode/internal/base/disk, desc: *apart}
        bus:
          files: ["${config-path}/bus/**", "!${config-path}/**test/**", "!$test"]
          deny:
            - {pkg: github.com/kvnode/kvnode/internal/base/disk, desc: *apart}
        # The exclusions below name the owner of each.
        libraries:
          files: [$all, "!${config-path}/internal/dev/bench/**", "!$test"]
          deny:
            - {pkg: github.com/cockroachdb/pebble, desc: "only disk imports Pebble"}
            - {pkg: github.com/google/renameio, desc: "only durable imports renameio, which does not sync the folder"}
            - {pkg: github.com/nats-io, desc: "only bus imports NATS"}
            - {pkg: github.com/prometheus, desc: "only the root package and internal/node import Prometheus"}
            - {pkg: github.com/tetratelabs, desc: "only plugins imports wazero"}
            - {pkg: github.com/urfave/cli, desc: "only cli imports urfave/cli"}
            - {pkg: go.etcd.io/raft, desc: "only internal/strong/shard imports Raft"}
        pure:
          files:
            - "${config-path}/{engine/internal/catalogue,engine/internal/replica,engine/internal/merge,internal/features/redis,internal/features/redis/value,internal/strong/shard}/*.go"
            - "!$test"
          deny:
            - {pkg: context$, desc: &pure "a state machine does no I/O, does not block, and leaves locking to its caller"}
            - {pkg: crypto/rand$, desc: *pure}
            - {pkg: net$, desc: *pure}
            - {pkg: net/http, desc: *pure}
            - {pkg: os$, desc: *pure}
            - {pkg: sync$, desc: *pure}
        replica:
          files: ["${config-path}/{engine/internal/replica,engine/internal/merge}/*.go", "!$test"]
          deny:
            - {pkg: math/rand/v2$, desc: &inputs "a replica's state follows from its arguments alone"}
            - {pkg: sync/atomic$, desc: *inputs}
            - {pkg: time$, desc: *inputs}
        # What is compiled into users' plugins.
        sdk:
          files: ["${config-path}/plugins/{abi,sdk}/**", "!$test"]
          list-mode: strict
          allow: [$gostd, github.com/kvnode/kvnode/plugins/abi$, github.com/kvnode/kvnode/plugins/sdk]
        embedding:
          files: [$all, "!${config-path}/{cli,cmd,engine/sim,internal/strong/sim}/**", "!${config-path}/**test/**", "!$test"]
          deny:
            - {pkg: github.com/kvnode/kvnode/engine/sim, desc: &embedding "programs that embed a node must not link this"}
            - {pkg: github.com/kvnode/kvnode/internal/strong/sim, desc: *embedding}
        product:
          files: [$all, "!${config-path}/**test/**", "!$test"]
          deny:
            - {pkg: testing$, desc: &tests "only for tests, and for their helpers in internal/dev/test and in folders whose name ends in test"}
            - {pkg: github.com/getkin/kin-openapi, desc: *tests}
            - {pkg: github.com/kvnode/kvnode/engine/enginetest, desc: *tests}
            - {pkg: github.com/stretchr/testify, desc: *tests}
            - {pkg: pgregory.net/rapid, desc: *tests}
        everywhere:
          deny:
            - {pkg: math/rand$, desc: "use math/rand/v2, and inject the source"}
            - {pkg: github.com/stretchr/testify/assert, desc: "use require: one failed check ends the test"}

    forbidigo:
      forbid:
        - {pattern: '^fmt\.Print.*$', msg: "write to the injected io.Writer"}
        - {pattern: '^time\.Sleep$', msg: "await the event, or use synctest"}
    funlen:
      lines: 80
      statements: -1 # only the lines count
    gocognit:
      min-complexity: 15
    govet:
      enable: [nilness]
    nolintlint:
      require-explanation: true
      require-specific: true
    sloglint:
      static-msg: true
      msg-style: lowercased
      no-global: all

  exclusions:
    generated: strict
    warn-unused: false
    rules:
      # The owners in the import rule "libraries".
      - {linters: [depguard], path: '^internal/base/disk/[^/]*$', text: only disk imports}
      - {linters: [depguard], path: '^internal/base/durable/', text: only durable imports}
      - {linters: [depguard], path: '^bus/[^/]*$', text: only bus imports}
      - {linters: [depguard], path: '^([^/]*$|internal/node/)', text: only the root package and}
      - {linters: [depguard], path: '^plugins/[^/]*$', text: only plugins imports}
      - {linters: [depguard], path: '^cli/', text: only cli imports}
      - {linters: [depguard], path: '^internal/strong/shard/', text: only internal/strong/shard imports}
      # A caller that gets no memory passes the refusal on to its client as it is, so that wraps kv.ErrOverloaded.
      - {linters: [depguard], path: '^internal/base/memlimit/reserve\.go$', text: below-kv}
      # The simulation merges documents with the real json-merge.
      - {linters: [depguard], path: '^engine/sim/edit_handler\.go$', text: kvnode/plugins}
      # Redis commands pass their caller's context on to the table.
      - {linters: [depguard], path: '^internal/features/redis/[^/]*$', text: "'context' is not allowed"}
      # A scenario or a table of cases reads best in one piece; what it calls is short.
      - path: _test\.go$
        linters: [funlen, gocognit]
      # TestMain's flags and golden-file switches are globals by nature of package testing and package flag.
      - path: _test\.go$
        linters: [gochecknoglobals]
        text: "^(rewrite|update|seed)"
      # The rules of a conformance suite are tests that happen to have parameters: a failure's line is the one inside.
      - path: conformance[a-z_]*\.go$
        linters: [thelper]
        text: "should start from t.Helper"
      # Trap is the word of WebAssembly, and of everything that is written about handlers. A Violation is one of a promise,
      # and Damage is a disk's.
      - linters: [errname]
        text: "the error type name `(Trap|Violation|Damage)`"
      # A guest has no main that could be handed anything: a handler registers itself in init, and its buffers are the
      # module's own memory, which the host finds through exports. One instance serves one call at a time.
      - path: ^plugins/(examples|abitest/probe)/
        linters: [gochecknoglobals, gochecknoinits]
      # Called by the host, through //go:wasmexport.
      - path: ^plugins/sdk/((changes|command|config|query|rules|shapes|threeway|writes)/.*|guest)\.go$
        linters: [unused]

formatters:
  enable: [gofumpt]
  settings:
    gofumpt:
      module-path: github.com/kvnode/kvnode
