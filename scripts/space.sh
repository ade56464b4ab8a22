#!/usr/bin/env bash
# There is a way out of a full disk. Nodes on small file systems are filled through their own API. Reads, deletes and drops must then work, the space
# must come back, writes must resume, and a kill -9 must undo nothing. That is shown for both kinds of table, on one node and on three.
#
# Usage: scripts/space.sh [CASE...]     root, Linux. A case is eventual-1, eventual-3, strong-1, strong-3 or uneven; by default all run.
# KVNODE names a binary that is built already, PORT the first of six ports. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly PORT=${PORT:-22700} VALUE_BYTES=2000000
WORK=$(mktemp -d "${TMPDIR:-/tmp}/kvnode-space.XXXXXX")
NODES=()
declare -A PIDS=() PORTS=([a]=$PORT [b]=$((PORT + 2)) [c]=$((PORT + 4)))

ok() { printf 'ok    %s\n' "$*"; }
fail() {
	printf 'FAIL  %s\n' "$*"
	tail -n 15 "$WORK"/?.log
	exit 1
}

# kv NODE ARG...
kv() { "$KVNODE" --addr "127.0.0.1:${PORTS[$1]}" "${@:2}"; }

# await SECONDS WHAT COMMAND...
await() {
	local began=$SECONDS
	until "${@:3}" >"$WORK/last" 2>&1; do
		((SECONDS - began < $1)) || fail "$2: not after $1 s: $(head -c 500 "$WORK/last")"
		sleep 1
	done
	ok "$2 ($((SECONDS - began)) s)"
}

start() {
	local node join=()
	for node in "${NODES[@]}"; do
		"$KVNODE" start --name "$node" --http "127.0.0.1:${PORTS[$node]}" --route "127.0.0.1:$((PORTS[$node] + 1))" \
			--data "$WORK/$node" --storage disk "${join[@]}" 2>>"$WORK/$node.log" &
		PIDS[$node]=$!
		join=(--join "127.0.0.1:$((PORT + 1))")
	done
	await 60 "all nodes are ready" are_ready
}

are_ready() { [[ $(kv a cluster members --output json | jq 'map(select(.ready)) | length') == "${#NODES[@]}" ]]; }

kill_all() {
	((${#PIDS[@]} > 0)) || return 0
	kill -KILL "${PIDS[@]}" || true
	wait "${PIDS[@]}" 2>/dev/null || true
	PIDS=()
}

# begin SIZE...: a node on a file system of each size.
begin() {
	local all=(a b c) size node
	for size; do
		node=${all[${#NODES[@]}]}
		NODES+=("$node")
		mkdir -p "$WORK/$node"
		mount -t tmpfs -o "size=$size" kvnode "$WORK/$node"
	done
	start
}

end() {
	local node
	kill_all
	for node in "${NODES[@]}"; do umount --lazy "$WORK/$node"; done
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
put_large() { curl -s -o "$WORK/answer" -w '%{http_code}' -X PUT --data-binary "@$WORK/value" "http://127.0.0.1:${PORTS[$1]}/v1/tables/big/keys/$2"; }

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
	for table in big small cleared; do await 30 "table $table is created" kv a table create "$table" --consistency "$1"; done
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
	await 120 "the space comes back" uses_less_than $((full / 2))
	await 20 "writes resume" kv a put small later v
	figures "after the drop"
	kill_all
	start
	await 30 "the later write is there after kill -9" kv a get small later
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
	await 180 "c has run out of room" fills_c
	await 20 "a drop works" kv a table drop big
	await 120 "c uses its disk again" has_disk c true
	await 120 "the space comes back" uses_less_than 30
	end
}

cleanup() {
	end
	if [[ -n ${KEEP:-} ]]; then echo "logs are in $WORK"; else rm -rf "$WORK"; fi
}

trap cleanup EXIT
trap 'exit 130' INT TERM
if [[ -z ${KVNODE:-} ]]; then
	KVNODE=$WORK/kvnode
	go build -o "$KVNODE" ./cmd/kvnode
fi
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
