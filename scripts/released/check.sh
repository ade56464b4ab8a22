#!/usr/bin/env bash
# Checks that the work tree still has every public name of every release: in the Go packages, the plugin SDK for Go, and the Python and
# JavaScript clients. The names are in testdata/released, which update.sh writes. It also refuses new Go names outside
# the packages for users.
#
# Usage: scripts/released/check.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=../lib.sh
. scripts/lib.sh

# has_released_names LANGUAGE COMMAND...: the command lists every public name that a release had.
has_released_names() {
	local names missing
	names=$("${@:2}") || fail "$1: list the public names"
	missing=$(comm -23 <(sort "testdata/released/${1,,}.txt") <(sort <<<"$names"))
	[[ -z $missing ]] || fail "$1: released names are missing:"$'\n'"$missing"
	ok "$1: has every released name"
}

check_go() {
	go run ./scripts/released testdata/released/go || fail "Go: the API differs from the releases"
	ok "Go: has every released name, and new ones only in the packages for users"
	go run -exec 'env GOOS=wasip1 GOARCH=wasm' ./scripts/released -packages ./plugins/sdk/... testdata/released/guest ||
		fail "Go SDK: the API differs from the releases"
	ok "Go SDK: has every released name"
}

check_python() {
	has_released_names Python env PYTHONPATH=clients/python/src python3 -B scripts/released/python.py
}

check_javascript() {
	local client=clients/javascript
	[[ $client/node_modules/.package-lock.json -nt $client/package-lock.json ]] ||
		check "JavaScript: install TypeScript" npm ci --prefix "$client" --prefer-offline --ignore-scripts --no-audit --no-fund
	has_released_names JavaScript node scripts/released/javascript.mjs "$client"
}

need go node npm python3
check_go
check_python
check_javascript
