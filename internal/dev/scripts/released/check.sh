#!/usr/bin/env bash
# Checks that the work tree still has the public names of the last release: in the promised Go packages, the plugin SDK for Go, and the
# Python and JavaScript clients. They are in testdata/released, which update.sh writes.
#
# Usage: internal/dev/scripts/released/check.sh
set -euo pipefail
cd "$(dirname "$0")/../../../.."
# shellcheck source=../lib.sh
. internal/dev/scripts/lib.sh

# has_released_names LANGUAGE COMMAND...: the command lists every public name that a release had.
has_released_names() {
	local names missing
	names=$("${@:2}") || fail "$1: list the public names"
	missing=$(comm -23 <(sort "testdata/released/${1,,}.txt") <(sort <<<"$names"))
	[[ -z $missing ]] || fail "$1: released names are missing:"$'\n'"$missing"
	ok "$1: has every released name"
}

check_go() {
	has_released_names Go go run ./internal/dev/scripts/released . ./kv ./rest ./readreplica ./plugins/abi ./plugins/examples ./bus ./clock
	has_released_names SDK go run -exec 'env GOOS=wasip1 GOARCH=wasm' ./internal/dev/scripts/released ./plugins/sdk/...
}

check_python() {
	has_released_names Python env PYTHONPATH=clients/python/src python3 -B internal/dev/scripts/released/python.py
}

check_javascript() {
	local client=clients/javascript
	[[ $client/node_modules/.package-lock.json -nt $client/package-lock.json ]] ||
		check "JavaScript: install TypeScript" npm ci --prefix "$client" --prefer-offline --ignore-scripts --no-audit --no-fund
	has_released_names JavaScript node internal/dev/scripts/released/javascript.mjs "$client"
}

need go node npm python3
check_go
check_python
check_javascript
