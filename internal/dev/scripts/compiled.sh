#!/usr/bin/env bash
# Counts the functions that Go compiles for small packages that use kvnode, and for the engine. Each costs about a millisecond at
# every edit. "Build times" in docs/internals/contributing.md says what raises these numbers.
#
# Usage: internal/dev/scripts/compiled.sh
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

# functions PACKAGE: the name of each compiled function.
functions() {
	local archive
	archive=$(go list -export -f '{{.Export}}' "$1") || return
	go tool nm "$archive" | sed -n 's/^ *[0-9a-f]* [Tt] //p'
}

# at_most LIMIT PACKAGE
at_most() {
	local names count
	names=$(functions "$2") || fail "$2 does not compile"
	[[ -n $names ]] || fail "$2: go tool nm lists no function"
	count=$(wc -l <<<"$names")
	if ((count > $1)); then
		echo "The types with the most functions:" >&2
		sed -E '/\[/!s/\.[^.]*$//; s/\[.*//; s/\(\*|\)//g' <<<"$names" | sort | uniq -c | sort -rn | sed -n 1,10p >&2
		fail "$2 compiles $count functions, and may compile $1: see \"Build times\" in docs/internals/contributing.md"
	fi
	ok "$2 compiles $count functions of at most $1"
}

need go
at_most 1000 ./testdata/compiled/node
at_most 300 ./testdata/compiled/replica
at_most 200 ./testdata/compiled/client
at_most 12000 ./engine
