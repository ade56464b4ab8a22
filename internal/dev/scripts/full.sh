#!/usr/bin/env bash
# A full disk stops no node. Three nodes keep a table on disk, c on a small one that fills while clients write at all three. Writes at a and b continue
# without an error, and c keeps serving without its disk. When there is space again c rebuilds its store: after a kill -9 of all three it has, alone, all that
# was ever acknowledged.
#
# Usage: internal/dev/scripts/full.sh     root, Linux
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."

readonly SMALL=40m # nodes write what others send until 16 MiB are left
readonly ROOMY=1g
readonly VALUE_BYTES=200000
readonly GOES_ON=3 # seconds for which clients write while the disk is full

source internal/dev/scripts/lib.sh
source internal/dev/scripts/split/run.sh
source internal/dev/scripts/split/net.sh
source internal/dev/scripts/split/nodes.sh

# start_on_disk NODE FLAG...
start_on_disk() { start "$@" --data "$WORK/$1" --storage disk; }

# write_at NODE: one value after the other, each a line of NODE.writes: the key, the HTTP status, the seconds. It ends when the file "enough" is there.
write_at() {
	local i outcome
	for ((i = 1; ; i++)); do
		[[ ! -e $WORK/enough ]] || return 0
		outcome=$({ echo "$1-$i" && cat "$WORK/ballast"; } |
			inside "$1" curl -s -o "$WORK/$1.answer" -w '%{http_code} %{time_total}' -X PUT --data-binary @- \
				"http://$(address "$1"):7070/v1/tables/t/keys/$1-$i") || true
		echo "$1-$i $outcome" >>"$WORK/$1.writes"
		[[ $outcome == 200* ]] || { echo "$outcome" && cat "$WORK/$1.answer"; } >>"$WORK/$1.errors"
	done
}

says() { grep -q "$2" "$WORK/$1.log"; }

# is_kept_by COUNT: so many members write to disk what is put at c.
is_kept_by() { [[ $(kv c put t probe "$RANDOM" --output json 2>/dev/null | jq .acked) == "$1" ]]; }

# summary NODE: how many writes there were, and how long they took.
summary() {
	sort -n -k 3 "$WORK/$1.writes" | awk -v node="$1" '{ took[NR] = $3 * 1000; if ($2 != 200) bad++ }
		END { printf "%d writes at %s, %d without success; half took %d ms, the longest %d ms\n", NR, node, bad, took[int((NR + 1) / 2)], took[NR] }'
}

# holds NODE: the node has all that was acknowledged, byte for byte.
holds() {
	[[ $(status "$1" .ready) == true ]] || return 1
	kv "$1" match t '*-*' --output json 2>/dev/null |
		jq -r --rawfile ballast "$WORK/ballast" 'select(.value == "\(.key)\n\($ballast)") | .key' | sort >"$WORK/$1.held"
	[[ -z $(comm -23 "$WORK/acknowledged" "$WORK/$1.held") ]]
}

fill() {
	local node
	for node in a b c; do write_at "$node" & done
	await_ms 60000 "c says that its disk is full" says c 'disk is full'
	await_ms 60000 "c takes writes, which a and b keep" is_kept_by 2
	sleep "$GOES_ON"
	kv c get t a-1 | cmp -s - <(echo a-1 && cat "$WORK/ballast") || fail "c does not serve what a has written"
	ok "c serves reads"
	mount -o "remount,size=$ROOMY" "$WORK/c"
	await_ms 60000 "c has room, and uses its disk again" is_kept_by 3
	touch "$WORK/enough"
	wait
	for node in a b c; do kill -0 "${PIDS[$node]}" || fail "$node has ended"; done
	ok "no process has ended"
	for node in a b c; do ok "$(summary "$node")"; done
	[[ ! -s $WORK/a.errors && ! -s $WORK/b.errors ]] || fail "writes at a or b went wrong: $(head -c 300 "$WORK"/[ab].errors)"
	awk '$2 == 200 { print $1 }' "$WORK"/?.writes | sort >"$WORK/acknowledged"
}

lose_power() {
	local node
	kill -KILL "${PIDS[@]}"
	stop KILL a b c
	start_on_disk c --ready-wait 500ms
	await_ms 20000 "c alone has all $(wc -l <"$WORK/acknowledged") acknowledged values" holds c
	for node in a b; do start_on_disk "$node"; done
	for node in a b; do await_ms 20000 "so has $node" holds "$node"; done
}

main() {
	local node
	set_up
	mount_disk c "$SMALL"
	head -c $((VALUE_BYTES * 3 / 4)) /dev/urandom | base64 -w 0 >"$WORK/ballast"
	for node in a b c; do start_on_disk "$node"; done
	for node in a b c; do await_ms 20000 "$node is ready and sees three" sees "$node" 3; done
	kv a table create t --storage disk >/dev/null
	fill
	lose_power
	printf '\npassed in %d s\n' "$SECONDS"
}

main "$@"
