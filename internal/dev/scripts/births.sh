#!/usr/bin/env bash
# Tests bootstrap and node loss of strong tables. Each scene runs real processes on the loopback interface.
#
# Usage: internal/dev/scripts/births.sh [SCENE...]     all scenes but "guests", which takes five minutes, unless some are named
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly SCENES=(all_join first_restarted first_disc_lost lone_nodes_meet no_data minority recovery copied_disc)
readonly PATIENCE=60
readonly FIRST_PORT=${FIRST_PORT:-27100}

need curl jq
make_work_dir
use_kvnode
assign_ports "$FIRST_PORT" a b c

# start_bare NODE JOINED FLAG...: JOINED are the letters of the nodes to join.
start_bare() {
	local node=$1 joined=$2 i
	shift 2
	for ((i = 0; i < ${#joined}; i++)); do set -- "$@" --join "${ROUTE[${joined:i:1}]}"; done
	start_node "$node" "$@"
}

start() { start_bare "$1" "${2:-}" --data "$here/$1"; }

knows() { [[ $(kv "$1" cluster members --output json 2>/dev/null | jq '[.[] | select(.connected)] | length') == "$2" ]]; }
has() { [[ $(kv "$1" get "$2" k 2>/dev/null) == "$3" ]]; }
voters_are() { [[ $(kv "$1" cluster voters --output json 2>/dev/null | jq -j 'select(.changing | not) | .seats[] | select(.votes) | if .lost then "?" else .node end') == "$2" ]]; }

# refuses CODE NODE COMMAND...
refuses() { [[ $(kv "${@:2}" --output json 2>&1 >/dev/null | jq -r .code 2>/dev/null) == "$1" ]]; }

create() { await $PATIENCE "$1 creates a table" quietly kv "$1" table create bank --consistency strong; }
put() { await $PATIENCE "$1 writes $2" quietly kv "$1" put bank k "$2"; }

# shows VALUE NODE...
shows() {
	local node
	for node in "${@:2}"; do await $PATIENCE "$node shows $1" has "$node" bank "$1"; done
}

trio() {
	local node
	for node in a b c; do start $node abc; done
	await $PATIENCE "three nodes know each other" knows a 3
	create a
	put a first
	shows first b c
}

all_join() {
	trio
	await $PATIENCE "all three vote" voters_are b abc
}

first_restarted() {
	start a
	create a
	put a first
	start b a
	shows first b
	kill_nodes a
	start a ab
	put b second
	shows second a
	await $PATIENCE "the bootstrapping member still votes alone" voters_are a a
}

first_disc_lost() {
	trio
	kill_nodes a
	rm -r "$here/a"
	start a
	shows first a
	await $PATIENCE "the new disk takes the vote" voters_are b abc
	kill_nodes b
	put c second
}

one_refuses() { refuses two_groups a get bank k || refuses two_groups b get bank k; }

lone_nodes_meet() {
	local smaller=a larger=b table
	start a && start b
	create a && create b
	put a a && put b b
	kill_nodes b
	start b a
	await $PATIENCE "one of the two refuses the name" one_refuses
	if refuses two_groups b get bank k; then smaller=b larger=a; fi
	table=$(kv $smaller cluster adopt --output json | jq -r '.tables[0].name')
	shows $larger a b
	await $PATIENCE "$table has the other value" has $larger "$table" $smaller
}

guests() {
	start a
	create a
	start b a && start c a
	put b first
	sleep 300
	kill_nodes b c
	put a second
	await $PATIENCE "the host votes alone" voters_are a a
}

no_data() {
	start_bare a ""
	await $PATIENCE "a node without --data is there" knows a 1
	[[ $(kv a table create bank --consistency strong 2>&1) == *"will be lost"* ]] || fail "nobody says that the table ends with the process"
	put a first
	kill_nodes a
	start a && start_bare b a
	await $PATIENCE "two nodes know each other" knows b 2
	create b
	put b second
	await $PATIENCE "only the node with --data votes" voters_are b a
}

minority() {
	trio
	kill_nodes b c
	await $PATIENCE "a minority drops nothing" refuses no_quorum a table drop bank
	await $PATIENCE "a minority creates nothing" refuses no_quorum a table create other --consistency strong
	start b abc
	shows first a b
	await $PATIENCE "the other table is not there" refuses no_table b get other k
}

recovery() {
	local table
	trio
	kill_nodes a
	put b "only at b and c"
	shows "only at b and c" c
	kill -STOP "${PIDS[b]}" "${PIDS[c]}"
	start a abc
	await $PATIENCE "a says what it would do" quietly kv a cluster recover
	await $PATIENCE "a recovers" quietly kv a cluster recover b c
	shows first a
	put a recovered
	kill -CONT "${PIDS[b]}" "${PIDS[c]}"
	await $PATIENCE "b stops" refuses two_groups b get bank k
	table=$(kv b cluster adopt --output json | jq -r '.tables[0].name')
	await $PATIENCE "$table has what only the lost had" has a "$table" "only at b and c"
	kv c cluster adopt >/dev/null 2>&1 || true # refused if it has joined by itself
	shows recovered a b c
	await $PATIENCE "all three are asked to vote" quietly kv a cluster voters a b c
	kill_nodes a
	put b last
}

copied_disc() {
	trio
	kill_nodes c
	cp -r "$here/c" "$here/copy"
	start c abc
	# Until c is ready, it forwards the write. The groups might then never hear of this start, and could not tell the copy from the disk.
	await $PATIENCE "c is ready" quietly curl -fs "http://${HTTP[c]}/readyz"
	put c second
	kill_nodes c
	rm -r "$here/c" && mv "$here/copy" "$here/c"
	start c abc
	await $PATIENCE "the copy is put aside" quietly compgen -G "$here/c/consistent.until-*"
	shows second c
	await $PATIENCE "the new disk takes the vote" voters_are a abc
}

(($# > 0)) || set -- "${SCENES[@]}"
for scene; do
	[[ " ${SCENES[*]} guests " == *" $scene "* ]] || fail "no scene $scene: use ${SCENES[*]} or guests"
	echo "== $scene"
	here=$WORK/$scene
	mkdir "$here"
	"$scene"
	kill_nodes "${!PIDS[@]}"
	mv "$WORK"/*.log "$here"
done
