#!/usr/bin/env bash
# Real processes, real packets lost: three nodes in three network namespaces, {a} cut from {b,c} by iptables.
#
#   split      both sides write; after healing all hold the same, with the handler's values
#   crash      the same, and b is killed during the split and returns with empty memory
#   poison     a handler that traps costs one restart of one node, and one key
#   loop       a handler that never ends is stopped, and nobody else waits for it
#   documents  a client at each node edits a document of 1 MiB and a to-do list, through pauses and splits; no edit is lost
#   forget     the sides forget each other, keep selling and retire each other's actors; after healing every sale counts
#
# Usage: internal/dev/scripts/split.sh [SCENARIO...]     all of them by default; root, Linux
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."

readonly CONVERGE_MS=${CONVERGE_MS:-5000}  # from healing to equal nodes
readonly TRAP_MS=1000      # a handler without end is stopped
readonly WRITE_MS=250      # a write elsewhere, meanwhile

source internal/dev/scripts/lib.sh
source internal/dev/scripts/split/run.sh
source internal/dev/scripts/split/net.sh
source internal/dev/scripts/split/nodes.sh
source internal/dev/scripts/split/carts.sh

build_handler() {
	local began
	began=$(now_ms)
	(cd plugins/examples/cart && GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -o "$WORK/cart.wasm" .)
	ok "the cart handler is built" "$(($(now_ms) - began)) ms"
}

# with_handler TABLE NAME FILE: a table whose conflicts this module resolves, active at all three nodes.
with_handler() {
	local table=$1 name=$2 file=$3 node
	kv a table create "$table" --handler "$name" >/dev/null
	kv a plugin install "$name" "$file" >/dev/null
	kv a plugin activate "$table" "$name" >/dev/null
	for node in a b c; do
		await_ms 10000 "$node has the handler $name for $table" handler_is "$node" "$table" "$name"
	done
}

handler_is() {
	local here
	here=$(kv "$1" table info "$2" --output json 2>/dev/null | jq -r '.active.plugin // empty') && [[ $here == "$3" ]]
}

# both_sides TABLE: write the files left and right on their sides, at the same time.
both_sides() {
	local left began
	began=$(now_ms)
	kv a put "$1" --from "$WORK/left" >/dev/null &
	left=$!
	kv b put "$1" --from "$WORK/right" >/dev/null || fail "the side of b refused writes"
	wait "$left" || fail "the side of a refused writes"
	ok "both sides wrote $(wc -l <"$WORK/left") and $(wc -l <"$WORK/right") keys" "$(($(now_ms) - began)) ms"
}

# write_split TABLE: cut, write both files, wait until the sides have given each other up.
write_split() {
	cut_network
	both_sides "$1"
	await_ms 10000 "each side has noticed the split" split_noticed
}

# prepare_carts: 1,000 keys on each side, 500 of them on both.
prepare_carts() {
	carts left 1 1000 >"$WORK/left"
	carts right 501 1500 >"$WORK/right"
	union "$WORK/left" "$WORK/right" >"$WORK/want"
	expect "the expectation has 1,500 carts" "$(wc -l <"$WORK/want")" 1500
}

# orders_of_both_sides: a table created on both sides of the split is one table.
orders_of_both_sides() {
	kv a table create orders >/dev/null
	kv c table create orders >/dev/null
	kv a put orders o1 from-a >/dev/null
	kv c put orders o2 from-c >/dev/null
	ok "both sides created the table orders"
}

orders_met() {
	local node
	for node in a b c; do
		[[ $(kv "$node" match orders '*' --output json 2>/dev/null | jq -r --slurp 'map(.key + "=" + .value) | sort | join(" ")') == \
			"o1=from-a o2=from-c" ]] || return 1
	done
}

scenario_split() {
	fresh_cluster "split: both sides write, then meet"
	with_handler carts cart "$WORK/cart.wasm"
	prepare_carts
	write_split carts
	orders_of_both_sides
	heal_network
	await_ms "$CONVERGE_MS" "all nodes hold the same 1,500 carts" same held carts "$WORK/want"
	await_ms "$CONVERGE_MS" "all nodes hold the orders of both sides" orders_met
	expect "no node restarted" "$(restarts)" 0
}

scenario_crash() {
	fresh_cluster "crash: b is killed during the split"
	with_handler carts cart "$WORK/cart.wasm"
	prepare_carts
	write_split carts
	stop KILL b
	start b
	await_ms 20000 "b is back with empty memory and caught up from c" sees b 2
	expect "b holds what its side wrote" "$(held b carts | wc -l)" 1000
	heal_network
	await_ms "$CONVERGE_MS" "all nodes hold the same 1,500 carts" same held carts "$WORK/want"
}

# prepare_poison: fifty carts on both sides, and the poisoned key.
prepare_poison() {
	{ carts left 1 50; poison left; } >"$WORK/left"
	{ carts right 1 50; poison right; } >"$WORK/right"
	union "$WORK/left" "$WORK/right" >"$WORK/want"
	line_union "$WORK/left" "$WORK/right" | grep -v '"poison"' >"$WORK/want.lines"
}

all_but_poison() {
	local node
	for node in a b c; do
		held_lines "$node" carts 2>/dev/null | grep -v '"poison"' | cmp -s - "$WORK/want.lines" || return 1
	done
}

restarted_once() { [[ $(restarts) == 1 ]]; }

# stays_at_one_restart: no second one within the time in which a second merger would have tried.
stays_at_one_restart() {
	local until=$(($(now_ms) + 8000)) count
	while (($(now_ms) < until)); do
		count=$(restarts) && [[ $count != 1 ]] && fail "$count restarts, want one"
		sleep 0.2
	done
	ok "eight seconds later it is still one"
}

# poison_is_kept: the journals of all nodes have both siblings and the reason.
poison_is_kept() {
	local node
	for node in a b c; do
		[[ $(conflicts "$node" carts poison | jq -r 'map("\(.versions | length) \(.reason | length > 0)") | join(",")') == "2 true" ]] || return 1
	done
}

scenario_poison() {
	fresh_cluster "poison: a handler that traps"
	with_handler carts trap plugins/examples/trap/trap.wasm
	prepare_poison
	write_split carts
	heal_network
	await_ms 20000 "one node restarted" restarted_once
	await_ms 20000 "all are ready and see three" all_see_three
	stays_at_one_restart
	await_ms "$CONVERGE_MS" "every other key is merged" all_but_poison
	await_ms "$CONVERGE_MS" "the journals show poison, both siblings, the reason" poison_is_kept
	ok "reason: $(conflicts a carts poison | jq -r '.[0].reason')"
	kv b plugin install cart "$WORK/cart.wasm" >/dev/null
	kv b plugin activate carts cart >/dev/null
	await_ms "$CONVERGE_MS" "the handler cart resolves poison and all others" same held carts "$WORK/want"
}

# write_on NODE FILE: write to another table until the file FILE.stop exists; a line for each write: seconds and HTTP status.
write_on() {
	local n=0
	while [[ ! -e $2.stop ]]; do
		n=$((n + 1))
		inside "$1" curl -s -o /dev/null -w '%{time_total} %{http_code}\n' --max-time 5 -X PUT --data-binary "$n" \
			"http://$(address "$1"):7070/v1/tables/calm/keys/$1$((n % 100))" >>"$2" || true
	done
}

# read_trapped NODE: one read runs the handler without end, and answers with the siblings.
read_trapped() {
	local began took state
	began=$(now_ms)
	state=$(kv "$1" get loops y --siblings --output json | jq -r '"\(.state) \(.siblings | length)"')
	took=$(($(now_ms) - began))
	expect "a read at $1 shows the siblings in quarantine" "$state" "quarantined 2"
	((took < TRAP_MS)) || fail "the read took $took ms, want less than $TRAP_MS"
	ok "the read at $1 answered" "$took ms"
}

# conflict_on KEY: a conflict of one key, made by a split.
conflict_on() {
	cut_network
	kv a put loops "$1" left >/dev/null
	kv b put loops "$1" right >/dev/null
	await_ms 10000 "each side has noticed the split" split_noticed
	heal_network
}

# quarantined KEY: the journal of every node says that the handler trapped on the key.
quarantined() {
	local node
	for node in a b c; do
		[[ $(conflicts "$node" loops "$1" 2>/dev/null | jq -r '.[0].state') == quarantined ]] || return 1
	done
}

# report_writes: the slowest write of each node that was answered; only the node that restarted may have refused some.
report_writes() {
	local node refused slowest
	for node in a b c; do
		refused=$(awk '$2 !~ /^2/ {n++} END {print n + 0}' "$WORK/$node.writes")
		slowest=$(awk '$2 ~ /^2/ && $1 > m {m = $1} END {printf "%d", m * 1000}' "$WORK/$node.writes")
		((refused == 0)) || [[ $(status "$node" .restarts) == 1 ]] || fail "$node did not restart and refused $refused writes"
		((slowest < WRITE_MS)) || fail "the slowest write at $node took $slowest ms, want less than $WRITE_MS"
		ok "$(wc -l <"$WORK/$node.writes") writes at $node, $refused refused, the slowest took" "$slowest ms"
	done
}

both_siblings_at() { [[ $(kv "$1" cluster status --output json 2>/dev/null | jq -r .conflicts) == 2 ]]; }

scenario_loop() {
	local node
	local -a writers=()
	fresh_cluster "loop: a handler without end"
	with_handler loops loop plugins/examples/loop/loop.wasm
	kv a table create calm >/dev/null
	conflict_on x
	await_ms 10000 "all see three again" all_see_three
	for node in a b c; do
		write_on "$node" "$WORK/$node.writes" &
		writers+=($!)
	done
	await_ms 20000 "the merging node restarted" restarted_once
	await_ms 10000 "all nodes know the quarantine" quarantined x
	touch "$WORK"/{a,b,c}.writes.stop
	wait "${writers[@]}"
	report_writes
	await_ms 10000 "all see three again" all_see_three
	conflict_on y
	await_ms "$CONVERGE_MS" "a has both siblings of a second conflict" both_siblings_at a
	read_trapped a
}

readonly DOCUMENTS=(env PYTHONPATH=clients/python/src PYTHONDONTWRITEBYTECODE=1 "${PYTHON:-python3}" internal/dev/scripts/split/documents.py)
declare -A CLIENTS=() # their process IDs, by node

# documents NODE COMMAND ARGUMENT...: run internal/dev/scripts/split/documents.py against a node.
documents() {
	inside "$1" "${DOCUMENTS[@]}" "$2" "${HTTP[$1]}" "${@:3}"
}

rounds_of() { wc -l <"$WORK/$1.rounds"; }

has_rounds() {
	kill -0 "${CLIENTS[$1]}" 2>/dev/null || fail "the client at $1 has failed"
	(($(rounds_of "$1") >= $2))
}

# more_rounds COUNT NODE...: wait until the clients at these nodes have each edited both documents so many times more.
more_rounds() {
	local node
	local -A goal=()
	for node in "${@:2}"; do goal[$node]=$(($(rounds_of "$node") + $1)); done
	for node in "${@:2}"; do await_ms 120000 "the client at $node has made $1 more edits of each" has_rounds "$node" "${goal[$node]}"; done
}

scenario_documents() {
	local node pid
	local -a rounds=()
	fresh_cluster "documents: three clients edit through pauses and splits"
	kv a table create documents --handler json-merge >/dev/null
	for node in a b c; do await_ms 10000 "$node has the handler" handler_is "$node" documents json-merge; done
	documents a create
	for node in a b c; do
		touch "$WORK/$node.rounds"
		# Not through a function, so that the job is the client itself, and is killed at the end.
		ip netns exec "${NETNS[$node]}" "${DOCUMENTS[@]}" edit "${HTTP[$node]}" "$node" "$WORK/stop" >"$WORK/$node.rounds" &
		CLIENTS[$node]=$!
	done
	for node in b c; do
		more_rounds 3 a b c
		kill -STOP "${PIDS[$node]}"
		sleep 2
		kill -CONT "${PIDS[$node]}"
		ok "$node was paused for two seconds"
		cut_network
		await_ms 20000 "each side has noticed the split" split_noticed
		more_rounds 10 a b c
		heal_network
		await_ms 30000 "all see three again" all_see_three
	done
	more_rounds 3 a b c
	touch "$WORK/stop"
	for pid in "${CLIENTS[@]}"; do wait "$pid" || fail "a client's edit was not acknowledged"; done
	for node in a b c; do rounds+=("$node=$(rounds_of "$node")"); done
	for node in a b c; do
		await_ms 30000 "$node has exactly the edits of all rounds: ${rounds[*]}" documents "$node" check "${rounds[@]}"
	done
	expect "no node restarted" "$(restarts)" 0
}

# sell NODE: takes one from the stock of tea.
sell() { kv "$1" edit stock tea -- jq -c '.n -= 1' >/dev/null; }

has_forgotten() { kv "$1" cluster forget "$2" >/dev/null 2>&1; }

has_finalized() { grep -q 'incarnation closed' "$WORK/$1.log"; }

stock_is() {
	local node
	for node in a b c; do [[ $(kv "$node" get stock tea 2>/dev/null) == "{\"n\":$1}" ]] || return 1; done
}

scenario_forget() {
	local node
	fresh_cluster "forget: the sides forget each other, and keep selling"
	kv a table create stock --handler json-merge --handler-config '{"/n":"sum"}' >/dev/null
	kv a put stock tea '{"n":100}' >/dev/null
	await_ms 10000 "all nodes have 100" stock_is 100
	cut_network
	await_ms 10000 "each side has noticed the split" split_noticed
	for node in a b; do sell "$node"; done
	await_ms 10000 "b has forgotten a" has_forgotten b a
	for node in b c; do await_ms 10000 "a has forgotten $node" has_forgotten a "$node"; done
	for node in a b; do
		await_ms 120000 "$node has finalized the other side's actors" has_finalized "$node"
		sell "$node"
	done
	heal_network
	await_ms 60000 "all nodes have 96" stock_is 96
}

main() {
	local scenario
	(($# > 0)) || set -- split crash poison loop documents forget
	for scenario; do
		declare -F "scenario_$scenario" >/dev/null || fail "no scenario $scenario: use split, crash, poison, loop, documents or forget"
	done
	need go
	set_up
	build_handler
	for scenario; do "scenario_$scenario"; done
	printf '\n%d scenarios passed in %d s\n' $# "$SECONDS"
}

main "$@"
