#!/usr/bin/env bash
# Checks that the work tree still has every public name of the release: in the Go packages, the plugin SDK for Go, and the Python and
# JavaScript clients. The names are in testdata/released, which update.sh writes.
#
# Usage: scripts/released/check.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=../lib.sh
. scripts/lib.sh

# has_released_names LANGUAGE COMMAND...: the command lists every public name that the release had.
has_released_names() {
	local names missing
	names=$("${@:2}") || fail "$1: list the public names"
	missing=$(comm -23 <(sort "testdata/released/${1,,}.txt") <(sort <<<"$names"))
	[[ -z $missing ]] || fail "$1: released names are missing:"$'\n'"$missing"
	ok "$1: has every released name"
}

check_go() {
	go vet ./testdata/released || fail "Go: a program that uses every released name does not compile"
	ok "Go: has every released name"
	GOOS=wasip1 GOARCH=wasm go vet ./testdata/released/guest || fail "Go SDK: a plugin that uses every released name does not compile"
	ok "Go SDK: has every released name"
}

check_python() {
	has_released_names Python env PYTHONPATH=clients/python/src python3 -B scripts/released/python.py
}

# Unless the work tree has TypeScript, it is installed into a copy of the client, because a linter may be installing it at the same time.
check_javascript() {
	local client=clients/javascript
	if [[ ! $client/node_modules/.package-lock.json -nt $client/package-lock.json ]]; then
		cp -r "$client"/{package.json,package-lock.json,src} "$WORK"
		client=$WORK
		check "JavaScript: install TypeScript" npm ci --prefix "$client" --prefer-offline --ignore-scripts --no-audit --no-fund
	fi
	has_released_names JavaScript node scripts/released/javascript.mjs "$client"
}

need go node npm python3
make_work_dir
check_go
check_python
check_javascript
