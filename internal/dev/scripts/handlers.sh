#!/usr/bin/env bash
# Tests what is not written in Go: the SDKs with their languages' own runners, the examples likewise, the modules that are
# built from the sources against the committed ones, and the SDKs against the contract. internal/dev/scripts/toolchains.sh installs what it needs.
set -euo pipefail
cd "$(dirname "$0")/../../.."

echo "==> the SDKs"
plugins/sdk/c/test.sh plugins/sdk/c/helpers_test.c
plugins/sdk/c/test.sh plugins/sdk/c/config_test.c
plugins/sdk/c/test.sh plugins/sdk/c/config_test.cpp
plugins/sdk/c/test.sh plugins/sdk/c/function_test.c
plugins/sdk/c/test.sh plugins/sdk/c/function_test.cpp
CRATES=/usr/share/cargo/registry plugins/sdk/rust/test.sh plugins/sdk/rust --features json
plugins/sdk/zig/test.sh plugins/sdk/zig/kvnode.zig
node --test plugins/sdk/javascript/*.test.mjs plugins/sdk/wat/readme.test.mjs
go test -count=1 -run TestTheWATReadme ./plugins/abitest

echo "==> the examples"
plugins/examples/test.sh
go run ./internal/dev/rebuild

echo "==> the contract"
probes=$(mktemp -d)
trap 'rm -rf "$probes"' EXIT
plugins/abitest/probe/build.sh -o "$probes"
for probe in "$probes"/*.wasm; do
	echo "$probe"
	go run ./plugins/abitest/cmd/abitest "$probe" | grep -v '^ok '
done
