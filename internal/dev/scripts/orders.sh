#!/usr/bin/env bash
# Builds and checks five handlers that use libraries, outside the checkout and with the commands of the guide. At three nodes,
# each then merges orders of 1, 10 and 100 kB after a network split. Last, a planted panic must restart one node, lose nothing,
# and name its line, and an exception in a library must name the line of TypeScript that called it.
# It also builds, tests and checks the plugins with rules of their own.
#
# Usage: internal/dev/scripts/orders.sh     root, Linux; the step "orders" in .ci/steps.yaml installs the tools
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves projects and logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."

source internal/dev/scripts/lib.sh
source internal/dev/scripts/split/run.sh
source internal/dev/scripts/split/net.sh
source internal/dev/scripts/split/nodes.sh
source internal/dev/scripts/orders/projects.sh
source internal/dev/scripts/orders/rules.sh

readonly SIZES=(1000 10000 100000)
readonly AWAIT_SECONDS=300 # each node compiles each module
export KVNODE_TIMEOUT=${AWAIT_SECONDS}s

check_project() {
	in_project "$1" "$KVNODE" plugin test
	in_project "$1" "$KVNODE" plugin check
	expect "$1 passes its check, with fixtures grown to 100 kB" \
		"$(jq -r '.. | objects | select(.name == "size").state' "$WORK/$1/orders.check.json")" held
}

# each_order COMMAND...: run it with the table, the key and the folder of each order, until it fails.
each_order() {
	local handler size
	for handler in "${HANDLERS[@]}"; do
		for size in "${SIZES[@]}"; do
			"$@" "$handler" "$size" "$WORK/documents/$handler/$size" || return
		done
	done
}

write_files() { documents "$1" files "$2" "$3"; }

# put NODE VERSION TABLE KEY FOLDER
put() { kv "$1" put "$3" "$4" - <"$5/$2" >/dev/null; }

# all_read VERSION TABLE KEY FOLDER: every node returns exactly these bytes.
all_read() {
	local node
	for node in a b c; do
		inside "$node" curl -fs "http://${HTTP[$node]}/v1/tables/$2/keys/$3" | cmp -s - "$4/$1" || return
	done
}

# edit_during_split EACH: create the orders over which the function EACH iterates, and edit them on both sides of a split.
edit_during_split() {
	"$1" put a base
	await "$AWAIT_SECONDS" "all nodes have the orders" "$1" all_read base
	cut_network
	await "$AWAIT_SECONDS" "each side has noticed the split" split_noticed
	"$1" put a shipped
	"$1" put b cancelled
	heal_network
	await "$AWAIT_SECONDS" "the split has healed" all_see_three
}

merge_orders() {
	local handler node
	for handler in "${HANDLERS[@]}"; do
		in_project "$handler" kv a table create "$handler"
		in_project "$handler" kv a plugin install "$handler"
	done
	each_order write_files
	edit_during_split each_order
	await "$AWAIT_SECONDS" "all nodes read the right merge of all 15 orders" each_order all_read merged
	for node in a b c; do
		expect "the journal of $node has neither a trap nor an error" \
			"$(kv "$node" conflict ls --output json | jq 'map(select(.verdict == "trap" or .verdict == "error")) | length')" 0
	done
	expect "no node has restarted" "$(restarts)" 0
}

# line_of FILE TEXT
line_of() { grep -n -m 1 -F "$2" "$WORK/$1" | cut -d : -f 1; }

each_poisoned_order() {
	"$@" go-json poison "$WORK/documents/go-json/1000" && "$@" typescript poison "$WORK/documents/bad-price"
}

# journals_name TABLE PLACE: at every node, the conflict of the key poison has both versions, and its reason names the place.
journals_name() {
	local node id
	for node in a b c; do
		id=$(conflicts "$node" "$1" poison | jq -er '.[] | select(.versions | length == 2).id') || return
		[[ $(kv "$node" conflict show "$id") == *"$2)"* ]] || return
	done 2>/dev/null
}

has_restarted_once() { [[ $(restarts) == 1 ]] && all_see_three; }

crash() {
	local line place
	line=$(line_of go-json/main.go 'var orders')
	place="called from main.go:$line"
	sed -i "${line}i if string(c.Key) == \"poison\" { c.Key = slices.Repeat(c.Key, -1) }" "$WORK/go-json/main.go"
	sed -i 's/"key": "order"/"key": "poison"/' "$WORK/go-json/fixtures.json"
	in_project go-json "$KVNODE" plugin build
	expect "plugin test names the line of the panic" "$("$KVNODE" plugin test "$WORK/go-json" 2>/dev/null | grep -cF "$place)")" 1
	in_project go-json kv a plugin install go-json
	in_project go-json kv a plugin activate go-json go-json@2
	cp -r "$WORK/documents/typescript/1000" "$WORK/documents/bad-price"
	sed -i 's/"1.99"/"free"/' "$WORK/documents/bad-price/cancelled"

	edit_during_split each_poisoned_order
	await "$AWAIT_SECONDS" "one node has restarted" has_restarted_once
	await "$AWAIT_SECONDS" "all journals name the line of the panic" journals_name go-json "$place"
	await "$AWAIT_SECONDS" "all journals name the line of the exception" \
		journals_name typescript "at merge.ts:$(line_of typescript/merge.ts Decimal.mul)"
	await "$AWAIT_SECONDS" "the other orders are unchanged" each_order all_read merged
	in_project go-json kv a plugin rollback go-json
	await "$AWAIT_SECONDS" "after a rollback, the order that trapped has both edits" \
		all_read merged go-json poison "$WORK/documents/go-json/1000"
	expect "there was no second restart" "$(restarts)" 1
}

need go cargo npm protoc protoc-gen-go python3
set_up
check_all_rules
for handler in "${HANDLERS[@]}"; do
	build_project "$handler"
	check_project "$handler"
done
fresh_cluster "orders at three nodes"
merge_orders
crash
