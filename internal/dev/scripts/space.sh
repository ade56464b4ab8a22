#!/usr/bin/env bash
# There is a way out of a full disk. Nodes on small file systems are filled through their own API. Reads, deletes and drops must then work, the space
# must come back, writes must resume, and a kill -9 must undo nothing. That is shown for both kinds of table, on one node and on three.
#
# Usage: internal/dev/scripts/space.sh [CASE...]     root, Linux. A case is eventual-1, eventual-3, strong-1, strong-3 or uneven; by default all run.
# KVNODE names a binary that is built already, PORT the first of six ports. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly PORT=${PORT:-22700} VALUE_BYTES=2000000
NODES=()

# await_slowly SECONDS WHAT COMMAND...: await, but ask only once a second, and log the command's last output.
await_slowly() { await "$1" "$2" attempt "${@:3}"; }

attempt() { "$@" >"$WORK/last.log" 2>&1 || { sleep 0.9 && false; }; }

start() {
	local node join=()
	for node in "${NODES[@]}"; do
		start_node "$node" --data "$WORK/$node" --storage disk "${join[@]}"
		join=(--join "${ROUTE[a]}")
	done
	await_slowly 60 "all nodes are ready" are_ready
}

are_ready() { [[ $(kv a cluster members --output json | jq 'map(select(.ready)) | length') == "${#NODES[@]}" ]]; }

# begin SIZE...: a node on a file system of each size.
begin() {
	local all=(a b c) size node
	for size; do
		node=${all[${#NODES[@]}]}
		NODES+=("$node")
		mount_disk "$node" "$size"
	done
	start
}

end() {
	kill_nodes "${NODES[@]}"
	unmount_disks
	NODES=()
}

used() { df --output=used --block-size=1M "$WORK/$1" | tail -n 1 | tr -d ' '; }
resident() { awk '/^VmRSS/ { print int($2 / 1024) }' "/proc/${PIDS[$1]}/status"; }
figures() { ok "$1: $(used a) MiB on disk and $(resident a) MiB of memory at a"; }

# uses_less_than MIB: at every node.
uses_less_than() {
	local node
	for node in "${NODES[@]}"; do (($(used "$node") < $1)) || { echo "$node uses $(used "$node") MiB" && return 1; }; done
}

# put_large NODE KEY prints the HTTP status.
put_large() { curl -s -o "$WORK/answer" -w '%{http_code}' -X PUT --data-binary "@$WORK/value" "http://${HTTP[$1]}/v1/tables/big/keys/$2"; }

# fill writes at all nodes in turn, until the disk is full.
fill() {
	local i
	for ((i = 0; i < 300; i++)); do
		if [[ $(put_large "${NODES[i % ${#NODES[@]}]}" "k$i") == 503 && $(jq -r .cause "$WORK/answer") == disk_full ]]; then
			ok "value $i is refused: $(jq -r .message "$WORK/answer")"
			return
		fi
	done
	fail "no write was refused: $(head -c 300 "$WORK/answer")"
}

lacks() {
	local code=0
	kv "$@" || code=$?
	((code == 3))
}

# way_out CONSISTENCY SIZE...
way_out() {
	local table full
	begin "${@:2}"
	for table in big small cleared; do await_slowly 30 "table $table is created" kv a table create "$table" --consistency "$1"; done
	kv a table create moved >/dev/null
	for table in small cleared moved; do kv a put "$table" k v >/dev/null; done
	kv a put small deleted v >/dev/null
	figures "empty"
	fill
	full=$(used a)
	figures "full"
	kv a get big k0 | cmp -s - "$WORK/value" || fail "a read does not work"
	kv a del small deleted >/dev/null || fail "a delete does not work"
	kv a table clear cleared >/dev/null || fail "a clear does not work"
	kv a table alter moved --storage memory >/dev/null || fail "a move to memory does not work"
	kv a table drop big >/dev/null || fail "a drop does not work"
	ok "reads, delete, clear, a move to memory and drop work"
	await_slowly 120 "the space comes back" uses_less_than $((full / 2))
	await_slowly 20 "writes resume" kv a put small later v
	figures "after the drop"
	kill_nodes "${NODES[@]}"
	start
	await_slowly 30 "the later write is there after kill -9" kv a get small later
	{ lacks a get big k0 && lacks a get small deleted && lacks a get cleared k && lacks a get moved k; } 2>/dev/null || fail "the restart has undone something"
	ok "the restart has undone nothing"
	end
}

has_disk() { [[ $(kv a cluster members --output json | jq -r ".[] | select(.name == \"$1\") | .disc // false") == "$2" ]]; }
fills_c() { put_large a "k$RANDOM" && put_large a "k$RANDOM" && put_large a "k$RANDOM" && has_disk c false; }

# The disk of c is smaller than the others, so c uses up its reserve and continues without it. After a drop it must find its way back.
uneven() {
	begin 1g 1g 80m
	kv a table create big >/dev/null
	await_slowly 180 "c has run out of room" fills_c
	await_slowly 20 "a drop works" kv a table drop big
	await_slowly 120 "c uses its disk again" has_disk c true
	await_slowly 120 "the space comes back" uses_less_than 30
	end
}

need curl jq mount
make_work_dir
use_kvnode
assign_ports "$PORT" a b c
head -c "$VALUE_BYTES" /dev/urandom >"$WORK/value"
(($# > 0)) || set -- eventual-1 eventual-3 strong-1 strong-3 uneven
for case; do
	printf '\n%s\n' "$case"
	case $case in
	eventual-1) way_out eventual 360m ;;
	eventual-3) way_out eventual 360m 360m 360m ;;
	strong-1) way_out strong 560m ;;
	strong-3) way_out strong 560m 560m 560m ;;
	uneven) uneven ;;
	*) fail "no such case" ;;
	esac
done
printf '\npassed in %d s\n' "$SECONDS"
