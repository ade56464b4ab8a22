#!/usr/bin/env bash
# Large values over a slow line: three nodes in three network namespaces, b behind a link of so many bits a second. Values of 8 MB are written at a, then b
# restarts with empty memory. Each time b has to have them all, and to have received no more than half as much again.
#
# Usage: internal/dev/scripts/slow.sh [RATE...]     20mbit and 48mbit by default; root, Linux
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."

readonly VALUES=3
readonly VALUE_BYTES=8000000
readonly ARRIVE_MS=90000 # far more than it takes: the bytes are what counts

source internal/dev/scripts/lib.sh
source internal/dev/scripts/split/run.sh
source internal/dev/scripts/split/net.sh
source internal/dev/scripts/split/nodes.sh

# write_large: the values, one after the other. One that is not acknowledged in time has to arrive all the same.
write_large() {
	local i began acked
	kv a table create large >/dev/null
	for ((i = 1; i <= VALUES; i++)); do
		head -c "$VALUE_BYTES" /dev/urandom >"$WORK/large$i"
		began=$(now_ms)
		acked="acknowledged by $(kv a put large "$i" - --output json <"$WORK/large$i" 2>/dev/null | jq .acked)" || acked="not acknowledged in time"
		ok "value $i is $acked" "$(($(now_ms) - began)) ms"
	done
}

# holds_large NODE: it has every value, byte for byte. A node that is not ready would ask another, over the slow line.
holds_large() {
	local i
	[[ $(status "$1" '"\(.ready) \(.keys)"') == "true $VALUES" ]] || return 1
	for ((i = 1; i <= VALUES; i++)); do
		kv "$1" get large "$i" 2>/dev/null | cmp -s - "$WORK/large$i" || return 1
	done
}

# arrives WHAT BEFORE: b comes to hold everything, and has received little more since it had received BEFORE bytes.
arrives() {
	local bytes
	await_ms "$ARRIVE_MS" "b holds every value: $1" holds_large b
	bytes=$(($(received b) - $2))
	((bytes * 2 <= VALUES * VALUE_BYTES * 3)) || fail "b received $bytes bytes for $((VALUES * VALUE_BYTES))"
	ok "b received $((bytes / 1000)) kB for $((VALUES * VALUE_BYTES / 1000)) kB"
}

over() {
	local before
	fresh_cluster "slow: b behind $1"
	limit b "$1"
	before=$(received b)
	write_large
	arrives "written at a" "$before"
	stop KILL b
	before=$(received b)
	start b
	arrives "repaired after a start with empty memory" "$before"
	limit b 10gbit
}

main() {
	local rate
	(($# > 0)) || set -- 20mbit 48mbit
	set_up
	for rate; do over "$rate"; done
	printf '\n%d rates passed in %d s\n' $# "$SECONDS"
}

main "$@"
