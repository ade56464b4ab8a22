#!/usr/bin/env bash
# Strong tables at sizes that no test has time for, with real processes on the loopback interface (Linux).
#
# Usage: internal/dev/scripts/sizes.sh snapshot [MIB]   a new node takes MIB (512) mebibytes as a snapshot, in less than 512 MiB of memory
#        internal/dev/scripts/sizes.sh log [WRITES]     one key of 4 MB is overwritten WRITES (300) times on a disk of 600 MiB (root)
#        internal/dev/scripts/sizes.sh drop             96 MiB are written and dropped; disk and memory of the idle node two minutes later
#
# KVNODE names a binary to use instead of building one, and SENDER another for the first node, such as an earlier release.
# KEEP=1 leaves the nodes' logs and data behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly FIRST_PORT=${FIRST_PORT:-27200}
readonly MAX_MEMORY_MIB=512

need jq curl
make_work_dir
use_kvnode
assign_ports "$FIRST_PORT" a b

peak_mib() { awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/${PIDS[$1]}/status"; }
memory_mib() { awk '$1 == "VmRSS:" { print int($2 / 1024) }' "/proc/${PIDS[$1]}/status"; }
disk_mib() { du -sm "$WORK/$1" 2>/dev/null | cut -f 1 || true; } # a file may go meanwhile

# start NODE [FLAG...]
start() { start_node "$1" --data "$WORK/$1" "${@:2}"; }

create() { await 60 "a creates a strong table" quietly kv a table create t --consistency strong; }

# put KEYS CURL_FLAG...: writes the file "value" to keys as curl spells them, such as k[1-9].
put() {
	curl --silent --show-error --fail-with-body --fail-early --no-progress-meter "${@:2}" -X PUT --data-binary "@$WORK/value" \
		"http://${HTTP[a]}/v1/tables/t/keys/$1" >"$WORK/answers" || fail "put $1: $(tail -c 300 "$WORK/answers")"
}

has() { kv "$1" get t "$2" --read local 2>/dev/null | cmp -s -n "$(stat -c %s "$WORK/value")" - "$WORK/value"; }
installed() { grep -qs 'snapshot installed.*shard\W*1' "$WORK/b.log" || { sleep 1 && false; }; }

snapshot() {
	local mib=${1:-512} key peak
	KVNODE=${SENDER:-$KVNODE} start a
	create
	head -c $((1 << 20)) /dev/urandom >"$WORK/value"
	put "k[1-$mib]" --parallel --parallel-max 4 --retry 5
	ok "a has $mib MiB; its memory peaked at $(peak_mib a) MiB"
	start b --join "${ROUTE[a]}"
	await $((60 + mib / 4)) "b installs the snapshot" installed
	for key in 1 $(((mib + 1) / 2)) "$mib"; do await 30 "b has k$key" has b "k$key"; done
	put later
	await 30 "b follows the log" has b later
	peak=$(peak_mib b)
	ok "peak memory: $peak MiB at the new node, $(peak_mib a) MiB at the sender"
	((peak < MAX_MEMORY_MIB)) || fail "the new node took $MAX_MEMORY_MIB MiB or more"
}

log() {
	local writes=${1:-300} i used most=0
	mount_disk a 600m
	start a
	create
	head -c 4000000 /dev/urandom >"$WORK/value"
	for ((i = 1; i <= writes; i++)); do
		put k
		used=$(disk_mib a)
		((most = used > most ? used : most))
		if ((i == writes / 2)); then
			kill_nodes a
			start a
			await 60 "a is killed, and serves again" quietly kv a get t k
		fi
	done
	ok "$writes writes of 4 MB succeeded; the store took $most MiB at most"
}

figures() { ok "$1: $(disk_mib a) MiB on disk, $(memory_mib a) MiB of memory"; }

drop() {
	local empty seconds
	start a
	create
	figures empty
	empty=$(disk_mib a)
	head -c $((1 << 20)) /dev/urandom >"$WORK/value"
	put "k[1-96]"
	figures full
	quietly kv a table drop t
	for seconds in 30 60 90 120; do
		sleep 30
		figures "$seconds s after the drop"
	done
	(($(disk_mib a) < empty + 10)) || fail "the space has not come back"
}

case ${1:-} in
snapshot | log | drop) "$@" ;;
*) fail "usage: internal/dev/scripts/sizes.sh snapshot [MIB] | log [WRITES] | drop" ;;
esac
