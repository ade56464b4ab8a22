#!/usr/bin/env bash
# Capacity grows with the nodes. Six nodes on small file systems hold a sharded table that none of them could hold alone. A seventh
# takes its share. One is lost permanently, and its copies are rebuilt. All values are verified after each step, and the space must
# come back after the table is dropped.
#
# Usage: internal/dev/scripts/capacity.sh     root, Linux. The file systems are in memory: allow for 10 GiB.
# TABLE_MIB and DISK_MIB set the sizes. KVNODE names a binary that is built already, PORT the first of 14 ports. KEEP=1 leaves the
# nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly PORT=${PORT:-22800} TABLE_MIB=${TABLE_MIB:-1280} DISK_MIB=${DISK_MIB:-1500}
# A node refuses new values when only RESERVE_MIB are free. An empty node has write-ahead logs, which fit in EMPTY_MIB.
readonly RESERVE_MIB=256 EMPTY_MIB=80

# before_exit CODE
before_exit() {
	if (($1 != 0 && ${#PIDS[@]} > 0)); then { kv n0 table shards big; report; } >&2; fi
	rm -rf "$WORK/values"
}

keys() { find "$WORK/values" -type f -printf '%f\n' | sort; }

# start NODE: the node gets copies after 15 seconds instead of ten minutes, and loses them after as long an absence.
start() {
	local -a join=()
	[[ $1 == n0 ]] || join=(--join "${ROUTE[n0]}")
	mount_disk "$1" "${DISK_MIB}m"
	start_node "$1" --cluster capacity --data "$WORK/$1" --test-shard-delays cooldown=1s,long=15s "${join[@]}"
}

lose() {
	kill_nodes "$1"
	rm -rf "${WORK:?}/$1"/*
}

are_ready() { [[ $(kv n0 cluster members --output json 2>/dev/null | jq 'map(select(.ready)) | length') == "${#PIDS[@]}" ]]; }

shards() { curl -s --max-time 30 "http://${HTTP[n0]}/v1/tables/big/shards" | jq '.shards // []'; }

# is_settled: nothing is in progress, and every shard has three connected voters.
is_settled() {
	sleep 1
	shards | tee "$WORK/shards" |
		jq -e 'length > 0 and all(.activity == null and .problem == null and (.copies | length == 3 and all(.votes and .connected)))' >/dev/null
}

# is_even: moreover, the running nodes have equally many copies, give or take one.
is_even() {
	is_settled && jq -e --argjson nodes "${#PIDS[@]}" \
		'[.[].copies[].node] | group_by(.) | map(length) | length == $nodes and max - min <= 1' "$WORK/shards" >/dev/null
}

# fill writes random values in random key order. It does so in eight parts, as if the table grew no faster than it can be split.
fill() {
	local part key
	mkdir "$WORK/values"
	head -c "${TABLE_MIB}M" /dev/urandom | split --bytes 256K --numeric-suffixes --suffix-length 6 - "$WORK/values/"
	keys | shuf | split --number r/8 --numeric-suffixes=1 --suffix-length 1 - "$WORK/part"
	for part in {1..8}; do
		while read -r key; do
			printf 'upload-file = "%s"\nurl = "%s"\n' "$WORK/values/$key" "http://${HTTP[n$((RANDOM % 6))]}/v1/tables/big/keys/$key"
		done <"$WORK/part$part" | curl -sS --fail-with-body --fail-early --max-time 60 --config - >"$WORK/answers" ||
			fail "a write is refused: $(tail -n 1 "$WORK/answers")"
		await 300 "$((part * TABLE_MIB / 8)) MiB are written" is_settled
	done
}

# verify NODE
verify() {
	keys | sed "s|^|url = http://${HTTP[$1]}/v1/tables/big/keys/|" | curl -sSf --fail-early --max-time 60 --config - |
		cmp - <(cd "$WORK/values" && cat ./*) || fail "$1 does not return the values that were written"
	ok "$1 returns all values"
}

used() { df --output=used --block-size=1M "$WORK/$1" | tail -n 1 | tr -d ' '; }

report() {
	local node
	for node in $(printf '%s\n' "${!PIDS[@]}" | sort); do
		shards | jq -r --arg node "$node" --argjson used "$(used "$node")" '
			map(select(any(.copies[]; .node == $node))) | ((map(.bytes) | add // 0) / 1048576 | round) as $data |
			"      \($node): \(length) copies, \($data) MiB of data, \($used) MiB on disk, \($used - $data) MiB of overhead"'
	done
}

used_by_first_six() { for node in n{0..5}; do used "$node"; done | jq -s add; }

first_six_use_less_than() { sleep 1 && (($(used_by_first_six) < $1)); }

are_empty() {
	local node
	sleep 1
	for node in "${!PIDS[@]}"; do (($(used "$node") < EMPTY_MIB)) || return 1; done
}

main() {
	local node before
	need curl jq mount shuf split
	((TABLE_MIB > DISK_MIB - RESERVE_MIB)) || fail "one node could hold the table: raise TABLE_MIB, or lower DISK_MIB"
	make_work_dir before_exit
	use_kvnode
	assign_ports "$PORT" n{0..6}
	for node in n{0..5}; do start "$node"; done
	await 60 "six nodes are ready, each with room for $((DISK_MIB - RESERVE_MIB)) MiB" are_ready
	kv n0 table create big --consistency strong --shards 1..64 --shard-bytes "$((TABLE_MIB / 7))MiB" >/dev/null
	fill
	await 300 "the copies are spread evenly" is_even
	verify n0
	report

	before=$(used_by_first_six)
	start n6
	await 300 "a seventh node has taken its share" is_even
	verify n6
	await 180 "the other nodes have freed at least half of that" first_six_use_less_than $((before - 3 * TABLE_MIB / 7 / 2))
	report

	lose n1
	await 300 "n1 is lost, and its copies are rebuilt" is_even
	verify n2
	report

	kv n0 table drop big >/dev/null
	await 240 "the table is dropped, and the space comes back" are_empty
	report
	printf '\npassed in %d s\n' "$SECONDS"
}

main "$@"
