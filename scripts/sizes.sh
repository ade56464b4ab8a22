#!/usr/bin/env bash
# Strong tables at sizes that no test has time for, with real processes on the loopback interface (Linux).
#
# Usage: scripts/sizes.sh snapshot [MIB]   a new node takes MIB (512) mebibytes as a snapshot, in less than 512 MiB of memory
#        scripts/sizes.sh log [WRITES]     one key of 4 MB is overwritten WRITES (300) times on a disk of 600 MiB (root)
#        scripts/sizes.sh drop             96 MiB are written and dropped; disk and memory of the idle node two minutes later
#
# KVNODE names a binary to use instead of building one, and SENDER another for the first node, such as an earlier release.
# KEEP=1 leaves the nodes' logs and data behind.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=lib.sh
. scripts/lib.sh

readonly FIRST_PORT=${FIRST_PORT:-27200}
readonly MAX_MEMORY_MIB=512
declare -A pids=()

need go jq curl
WORK=$(mktemp -d)
finish() {
	set +e
	((${#pids[@]} == 0)) || kill -9 "${pids[@]}"
	wait 2>/dev/null
	! mountpoint -q "$WORK/a" || umount "$WORK/a"
	if [[ -n ${KEEP:-} ]]; then echo "logs: $WORK"; else rm -rf "$WORK"; fi
}
trap finish EXIT
trap 'exit 130' INT TERM
KVNODE=${KVNODE:-$WORK/kvnode}
[[ -x $KVNODE ]] || go build -o "$KVNODE" ./cmd/kvnode

# A node's name is one letter, which gives its ports.
http() { echo "127.0.0.1:$((FIRST_PORT + 2 * ($(printf %d "'$1") - 97)))"; }
route() { echo "127.0.0.1:$((FIRST_PORT + 2 * ($(printf %d "'$1") - 97) + 1))"; }
kv() { "$KVNODE" "${@:2}" --addr "$(http "$1")"; }
quietly() { "$@" >/dev/null 2>&1; }
peak_mib() { awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/${pids[$1]}/status"; }
memory_mib() { awk '$1 == "VmRSS:" { print int($2 / 1024) }' "/proc/${pids[$1]}/status"; }
disk_mib() { du -sm "$WORK/$1" 2>/dev/null | cut -f 1 || true; } # a file may go meanwhile

# start BINARY NODE FLAG...
start() {
	"$1" start --name "$2" --http "$(http "$2")" --route "$(route "$2")" --data "$WORK/$2" "${@:3}" >>"$WORK/$2.log" 2>&1 &
	pids[$2]=$!
}

create() { await 60 "a creates a strong table" quietly kv a table create t --consistency strong; }

# put KEYS CURL_FLAG...: writes the file "value" to keys as curl spells them, such as k[1-9].
put() {
	curl --silent --show-error --fail-with-body --fail-early --no-progress-meter "${@:2}" -X PUT --data-binary "@$WORK/value" \
		"http://$(http a)/v1/tables/t/keys/$1" >"$WORK/answers" || fail "put $1: $(tail -c 300 "$WORK/answers")"
}

has() { kv "$1" get t "$2" --read local 2>/dev/null | cmp -s -n "$(stat -c %s "$WORK/value")" - "$WORK/value"; }
installed() { grep -qs 'snapshot installed.*shard\W*1' "$WORK/b.log" || { sleep 1 && false; }; }

snapshot() {
	local mib=${1:-512} key peak
	start "${SENDER:-$KVNODE}" a
	create
	head -c $((1 << 20)) /dev/urandom >"$WORK/value"
	put "k[1-$mib]" --parallel --parallel-max 4 --retry 5
	ok "a has $mib MiB; its memory peaked at $(peak_mib a) MiB"
	start "$KVNODE" b --join "$(route a)"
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
	mkdir "$WORK/a"
	mount -t tmpfs -o size=600m kvnode "$WORK/a"
	start "$KVNODE" a
	create
	head -c 4000000 /dev/urandom >"$WORK/value"
	for ((i = 1; i <= writes; i++)); do
		put k
		used=$(disk_mib a)
		((most = used > most ? used : most))
		if ((i == writes / 2)); then
			kill -9 "${pids[a]}"
			wait "${pids[a]}" 2>/dev/null || true
			start "$KVNODE" a
			await 60 "a is killed, and serves again" quietly kv a get t k
		fi
	done
	ok "$writes writes of 4 MB succeeded; the store took $most MiB at most"
}

figures() { ok "$1: $(disk_mib a) MiB on disk, $(memory_mib a) MiB of memory"; }

drop() {
	local empty seconds
	start "$KVNODE" a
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
*) fail "usage: scripts/sizes.sh snapshot [MIB] | log [WRITES] | drop" ;;
esac
