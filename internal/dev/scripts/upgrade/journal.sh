# The steps of internal/dev/scripts/upgrade.sh for the conflict journal. The key of the conflict is overwritten, so that only the journals have
# the edit that lost.
# shellcheck shell=bash

# journal PROGRAM NODE: the conflicts of the table notes, with their versions and overlaps.
journal() {
	local id
	for id in $(kv "$1" "$2" conflict ls --table notes --overlaps --output json | jq -r '.[].id'); do
		kv "$1" "$2" conflict show "$id" --output json
	done | jq -c '[.id, .key, .time, .open, .plugin, .sha256, [.versions[].value], [.details[] | [.place, .base.value, .sides[].value, .result.value]]]'
}

# journals_have TEXT
journals_have() {
	local node
	for node in a b c; do
		kv released "$node" get notes k >/dev/null 2>&1 # a node records the overlaps when it runs the handler
		journal released "$node" >"$WORK/journal-$node"
		grep -q "$1" "$WORK/journal-$node" || return 1
	done
}

prepare_journal() {
	kv released a table create notes --handler json-merge --storage disk
	fork notes k '{"title":"Groceries"}' '{"title":"Monday"}' '{"title":"Tuesday"}'
	await 30 "all nodes record an overlap" journals_have Monday
	kv released a put notes k '{"title":"Friday"}' 2>/dev/null
	await 30 "all nodes record the end of the conflict" journals_have ',false,.*Groceries.*Monday'
}

same_journals() {
	local node
	for node in a b c; do
		journal today "$node" >"$WORK/have" 2>&1 && matches "journal-$node" || return 1
	done
}
