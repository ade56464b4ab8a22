#!/usr/bin/env bash
# A rolling upgrade: three nodes of the release are replaced by today's, one by one, while clients write. The cluster has every kind
# of table: eventual ones in memory and on disk, local, owned, content and Redis tables, strong ones with indexes, bags and shards.
# Values, siblings, verdicts, conditions and exit codes stay the same at every node and with either command line, no acknowledged
# write is lost, and a counter stays exact. A read replica of the release follows throughout, and one of today's from the first
# upgrade on. Both end with the same data as the nodes. Then today's program opens the data directories and a backup that the
# release wrote.
#
# The files in internal/dev/scripts/upgrade add the steps for three-way tables, built-in handlers, sites, devices, the conflict journal, history,
# erasures, the protocol level, the release's Python and JavaScript clients, and the data of an older release. upgrade/browser.sh is a
# separate test, for end users, spaces and browsers.
#
# Usage: internal/dev/scripts/upgrade.sh                    upgrade from the release in testdata/released/COMMIT
#        internal/dev/scripts/upgrade.sh --cold VERSION     only open the data that this release has written, from testdata/releases
#        internal/dev/scripts/upgrade.sh --sample COMMIT    add that release's data there
# KVNODE names today's binary; by default it is built. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/upgrade/build.sh
source internal/dev/scripts/upgrade/builtins.sh
source internal/dev/scripts/upgrade/clients.sh
source internal/dev/scripts/upgrade/devices.sh
source internal/dev/scripts/upgrade/erasures.sh
source internal/dev/scripts/upgrade/history.sh
source internal/dev/scripts/upgrade/journal.sh
source internal/dev/scripts/upgrade/levels.sh
source internal/dev/scripts/upgrade/merges.sh
source internal/dev/scripts/upgrade/older.sh
source internal/dev/scripts/upgrade/samples.sh
source internal/dev/scripts/upgrade/sites.sh

# The tables that are filled before the upgrade, and those that clients write during it. 0 and 1 are Redis databases.
readonly -a FIXED_TABLES=(plain both tags counts carts profiles bank people roles orders media cache locks)
readonly -a DURABLE_TABLES=(durable ledger files 0 1 visits shipments regional)
readonly -a LOADED_TABLES=(load "${DURABLE_TABLES[@]}")
# What expires must outlast the samples.
readonly LIFETIME=876000h LIFETIME_SECONDS=3153600000
declare -A REPLICA_PIDS=() REPLICA_HTTP=() RELAYS=()
declare -a UPGRADED=()

# start NODE PROGRAM: start a node in its data directory, joined to those that run, and wait until it says where it listens.
start() {
	local node=$1 program=$2 route
	local -a flags=()
	for route in "${ROUTE[@]}"; do flags+=(--join "$route"); done
	[[ -z ${SITES[$node]:-} ]] || flags+=(--site "${SITES[$node]}")
	KVNODE=$WORK/$program start_node "$node" --cluster upgrade --data "$WORK/data-$node" --resp 127.0.0.1:0 "${flags[@]}"
	await 30 "$node says where it listens" has_started "$node" >/dev/null
}

remove_node() { unset "PIDS[$1]" "HTTP[$1]" "ROUTE[$1]" "RESP[$1]"; }

stop() {
	kill -TERM "${PIDS[$1]}"
	wait "${PIDS[$1]}" || fail "$1 does not stop gracefully"
	remove_node "$1"
}

# kv PROGRAM NODE ARGUMENTS...: run a command line against a node or a replica. It replaces the function in lib.sh.
kv() { "$WORK/$1" --addr "${HTTP[$2]:-${REPLICA_HTTP[$2]:-}}" "${@:3}"; }

# redis NODE TABLE: run the Redis commands on stdin, and print their answers.
redis() { { echo "SELECT $2" && cat; } | redis-cli -p "${RESP[$1]##*:}" | tail -n +2; }

sees_three() {
	[[ $(kv released "$1" cluster status --output json 2>/dev/null | jq -r '"\(.ready) \([.members[] | select(.connected)] | length)"') == "true 3" ]]
}

all_see_three() { sees_three a && sees_three b && sees_three c; }

equal() {
	local node digests=""
	for node in a b c; do digests+="$(kv released "$node" cluster status --output json | jq -r .digest)"$'\n' || return 1; done
	[[ $(sort -u <<<"$digests" | grep -c .) == 1 ]]
}

# fork TABLE KEY BASE LEFT RIGHT: two versions that have not seen each other, over one that both have.
fork() {
	local seen
	kv released a put "$1" "$2" "$3" >/dev/null
	seen=$(kv released a get "$1" "$2" --output json | jq -r .context)
	kv released a put "$1" "$2" "$4" --context "$seen" >/dev/null
	kv released b put "$1" "$2" "$5" --context "$seen" >/dev/null
}

fork_cart() { fork "$1" "$2" '{"apples":1,"pears":1}' '{"apples":2,"pears":1}' '{"apples":1,"pears":3}'; }

prepare_eventual() {
	local i
	kv released a table create plain --type ordered_set --storage disk >/dev/null
	kv released a table create load >/dev/null 2>&1
	kv released a table create durable --storage disk >/dev/null
	kv released a table create both --storage disk >/dev/null
	kv released a table create tags --handler set-union --storage disk >/dev/null
	kv released a table create counts --handler max --storage disk >/dev/null
	kv released b table create carts --handler json-merge --merge siblings --deletes visible --storage disk >/dev/null
	kv released a plugin install fields "$WORK/source/plugins/examples/jsonmerge/jsonmerge.wasm" 2>/dev/null
	kv released a table create profiles --handler fields --merge siblings --storage disk >/dev/null
	# Built with Go 1.27, 0.4.0 cannot read white space between entries.
	for ((i = 0; i < 300; i++)); do printf '{"key":"k%03d","value":"value %d"}' "$i" "$i"; done | kv released c put plain --from - >/dev/null 2>&1
	kv released b del plain k007 k100 >/dev/null
	for i in 1 2 3; do
		fork both "k$i" base left right
		fork tags "k$i" one "$(printf 'one\ntwo')" "$(printf 'one\nthree')"
		fork counts "k$i" 1 "1$i" "2$i"
		fork_cart carts "k$i"
		fork_cart profiles "k$i"
	done
	STALE=$(kv released a get plain k001 --output json | jq -r .context)
	kv released a put plain k001 changed >/dev/null
}

prepare_strong() {
	kv released a table create ledger --consistency strong
	kv released c plugin install calc "$WORK/source/testdata/modules/functions.wasm" 2>/dev/null
	kv released a table create bank --consistency strong --watch-previous
	kv released b txn put bank anna 100 put bank bob 0
	kv released c txn if bank anna min 30 incr bank anna -30 incr bank bob 30
	kv released a put bank lease held --ttl "$LIFETIME"
	STALE_STRONG=$(kv released a get bank anna --output json | jq -r .context)
	kv released a incr bank anna 1

	kv released a table create people --consistency strong
	kv released a table index add people city --unique 2>/dev/null
	kv released b txn put people anna '{"city":"Oslo"}' put people bob '{"city":"Lima"}'

	kv released a table create visits --consistency strong --type bag
	kv released a table create roles --consistency strong --type bag
	kv released b txn put roles anna editor put roles anna admin put roles bob guest

	kv released a table create shipments --consistency strong --shards 2..4
	kv released a table shards shipments split k3
	kv released a table create orders --consistency strong --shards 2..4
	kv released b put orders anna 1
	kv released c put orders zoe 2
	kv released c table shards orders split m
}

prepare_content() {
	kv released a table create files --copies 2
	kv released a table create media --copies 2
	seq 300000 | kv released a put media numbers -
}

prepare_redis() {
	local table
	for table in 0 cache; do kv released a table create "$table" --type redis --storage disk; done
	for table in 1 locks; do kv released a table create "$table" --type redis --consistency strong; done
	for table in cache locks; do
		redis b "$table" <<<"SET name anna EX $LIFETIME_SECONDS"$'\nINCRBY visits 7\nHSET cart apples 2 tea 1\nSADD tags soft loud'
		[[ $(redis b "$table" <<<DBSIZE) == 4 ]] || fail "the release does not fill the Redis table $table"
	done
}

prepare_per_node() {
	local node
	kv released a table create services --owned 15s 2>/dev/null
	kv released a table create scratch --local --storage disk
	for node in a b c; do kv released "$node" put scratch name "$node"; done
}

# code COMMAND...: with which code it ends.
code() {
	local ended=0
	"$@" >/dev/null 2>&1 </dev/null || ended=$?
	echo "$ended"
}

# entries PROGRAM NODE TABLE...
entries() {
	local table
	for table in "${@:3}"; do
		echo "{\"key\": \"table $table\"}"
		kv "$1" "$2" scan "$table" --output json 2>/dev/null | sort || return 1
	done | jq -c '[.key, .value, .values, .type, .content, .state, .expires != null]'
}

# contents PROGRAM NODE: the keys, values and siblings that clients see there, and which keys expire.
contents() {
	local program=$1 node=$2 table
	entries "$program" "$node" "${FIXED_TABLES[@]}"
	kv "$program" "$node" get media numbers | cksum
	kv "$program" "$node" scan people --index city --equal Oslo --keys-only
	for table in both tags counts carts profiles; do
		kv "$program" "$node" get "$table" k1 --siblings --output json 2> >(sed '/warning: .* is unresolved (/d' >&2)
	done | jq -c '[.state, .value, [.siblings[] | .value]]'
	merged_values "$program" "$node"
}

# observe PROGRAM NODE: all that clients see there and that an upgrade must not change.
observe() {
	local program=$1 node=$2 table
	contents "$program" "$node"
	open_merges "$program" "$node"
	for table in cache locks; do redis "$node" "$table" <<<$'GET name\nGET visits\nHGETALL cart\nSMEMBERS tags'; done
	kv "$program" "$node" conflict ls --open --output json |
		jq -c '.[] | select(.table | IN("docs", "stock") | not) | [.table, .key, .state, .verdict, .plugin, (.base // {}).value, [.versions[].value]]' | sort
	echo "absent key $(code kv "$program" "$node" get plain k007)" \
		"absent table $(code kv "$program" "$node" get nowhere k)" \
		"present $(code kv "$program" "$node" put plain k001 x --if-absent)" \
		"stale $(code kv "$program" "$node" put plain k001 x --if-unchanged "$STALE")" \
		"stale strong $(code kv "$program" "$node" put bank anna x --if-unchanged "$STALE_STRONG")" \
		"overdrawn $(code kv "$program" "$node" txn if bank anna min 1000 incr bank anna -1000)" \
		"duplicate $(code kv "$program" "$node" put people cleo '{"city":"Oslo"}')" \
		"not the owner $(code kv "$program" "$node" put services other/web x)" \
		"no token $(code kv "$program" "$node" put plain k001 x --if-unchanged nonsense)" \
		"other options $(code kv "$program" "$node" table create plain --type set)" \
		"bad name $(code kv "$program" "$node" table create '?')"
}

# matches FILE: compare it with the last observation. If the test fails, it shows the last difference with the logs.
matches() { diff "$WORK/$1" "$WORK/have" >"$WORK/difference.log"; }

# same_everywhere NODE: today's command line asks that node, and the release's asks the others.
same_everywhere() {
	local node program
	for node in a b c; do
		if [[ $node == "$1" ]]; then program=today; else program=released; fi
		observe "$program" "$node" >"$WORK/have" 2>&1 && matches want || return 1
	done
}

# conditions FROM TO: what was read at one node is a condition at another one, which is met once.
conditions() {
	local table context
	for table in load docs ledger shipments; do
		kv released "$1" put "$table" guarded first >/dev/null
		context=$(kv released "$1" get "$table" guarded --output json | jq -r .context)
		[[ $(code kv today "$2" put "$table" guarded second --if-unchanged "$context") == 0 ]] || fail "$table: a context of $1 is refused at $2"
		[[ $(code kv released "$1" put "$table" guarded third --if-unchanged "$context") == 4 ]] || fail "$table: a context of $1 is accepted twice"
	done
}

# calls NODE: a node that has just been upgraded runs functions, and repeats the answers that the others gave. No node applies another
# request that has a call's idempotency key.
calls() {
	local node sum=0
	for node in "${UPGRADED[@]}"; do
		sum=$((sum + 1))
		[[ $(kv today "$1" call ledger calc called 'add 1' --idempotency-key "call-$node") == "$sum" ]] || fail "$1 does not answer call-$node with $sum"
	done
	for node in a b c; do
		[[ $(kv released "$node" incr ledger called --idempotency-key "call-$1" 2>&1) == *'used for another request'* ]] ||
			fail "$node does not know the idempotency key of a call at $1"
		[[ $(kv released "$node" get ledger called) == "$sum" ]] || fail "$node does not have the sum of $sum calls"
	done
	ok "a call at $1 is applied once, and all nodes know its idempotency key"
}

# redis_counts NODE: the increments at all nodes add up, in an eventual and in a strong Redis table.
redis_counts() {
	local table node sum
	for table in 0 1; do
		sum=0
		for node in a b c; do
			sum=$((sum + 1))
			[[ $(redis "$node" "$table" <<<"INCR after-$1") == "$sum" ]] || fail "Redis table $table: $node does not count to $sum"
		done
	done
	ok "Redis clients of all nodes share their counters"
}

has_local_keys() {
	local node
	for node in a b c; do
		[[ $(kv today "$node" scan scratch --output json | jq -r .value) == "$node" ]] || return 1
	done
}

# has_owned_rows: each node has the row of each owner, which names the program that the owner runs.
has_owned_rows() {
	local node want=""
	for node in a b c; do
		if [[ " ${UPGRADED[*]} " == *" $node "* ]]; then want+="$node/web today "; else want+="$node/web released "; fi
	done
	for node in a b c; do
		[[ $(kv released "$node" scan services --output json | jq -j '"\(.key) \(.value) "') == "$want" ]] || return 1
	done
}

# write_key TABLE N HTTP REDIS_PORT: write the key kN at one node. A value of the content table is large enough to need a chunk.
write_key() {
	case $1 in
	0 | 1) [[ $(redis-cli -p "$4" -n "$1" HSET "k$2" n "$2" 2>/dev/null) == [01] ]] ;;
	files) seq "$2" $(($2 + 20000)) | curl -sf -o /dev/null --max-time 10 -X PUT --data-binary @- "http://$3/v1/tables/$1/keys/k$2" ;;
	*) curl -sf -o /dev/null --max-time 10 -X PUT --data-binary "$2" "http://$3/v1/tables/$1/keys/k$2" ;;
	esac
}

# write_on TABLE...: write to each in turn until told to stop, at whatever node answers. The acknowledged keys go into a file.
write_on() {
	local n=0 table http resp
	while [[ ! -e $WORK/stop ]]; do
		n=$((n + 1))
		for table; do
			while read -r http resp; do
				if write_key "$table" "$n" "$http" "$resp" </dev/null; then
					echo "k$n" >>"$WORK/acked-$table"
					break
				fi
			done < <(shuf "$WORK/addresses")
		done
		sleep 0.1 # leave processor time for the checks
	done
}

# count_on NAME: add to one key of a strong table until told to stop, each time until some node has acknowledged it.
count_on() {
	local n=0
	while [[ ! -e $WORK/stop ]]; do
		n=$((n + 1))
		until "$WORK/released" --addr "$(shuf -n 1 "$WORK/addresses" | cut -d ' ' -f 1)" incr ledger sum --idempotency-key "$1$n" >/dev/null 2>&1; do
			sleep 0.1
		done
		echo "$1$n" >>"$WORK/counted"
		sleep 0.2
	done
}

# note_addresses [NODE]: tell the clients the addresses of all nodes but that one.
note_addresses() {
	local node
	for node in a b c; do [[ $node == "${1:-}" ]] || echo "${HTTP[$node]} ${RESP[$node]##*:}"; done >"$WORK/addresses.new"
	mv "$WORK/addresses.new" "$WORK/addresses"
}

# upgrade NODE OTHER: replace the node's program, and check how it works with the other node and the rest.
upgrade() {
	local node=$1 other=$2
	note_addresses "$node"
	cut_off_devices
	stop "$node"
	write_offline "$other"
	erase "down-$node" "$other"
	start "$node" today
	UPGRADED+=("$node")
	await 30 "$node is upgraded, ready, and all see three" all_see_three
	kv today "$node" cluster health --wait 1m >"$WORK/health.log" 2>&1 || fail "the cluster does not become healthy after the upgrade of $node"
	note_addresses
	await 30 "values, siblings, verdicts and exit codes are the same at all nodes" same_everywhere "$other"
	await 30 "all journals have the release's entries" same_journals
	conditions "$node" "$other"
	conditions "$other" "$node"
	ok "what is read at $node is a condition at $other, and the reverse"
	concurrent_edits "after-$node"
	sites_are_kept "$node"
	calls "$node"
	redis_counts "$node"
	kv released "$node" put services "$node/web" today >/dev/null
	await 30 "all nodes have the rows of all owners" has_owned_rows
	has_local_keys || fail "a local table has changed"
	undo_old_edits "$node" "$node" "$other"
	erase "upgraded-$node" "$node"
	stay_erased before "down-$node" "upgraded-$node"
}

# nothing_lost TABLE...
nothing_lost() {
	local node table
	for node in a b c; do
		for table; do
			kv today "$node" scan "$table" --keys-only --output json | jq -r .key | sort >"$WORK/held"
			[[ -s $WORK/acked-$table && -z $(comm -23 <(sort "$WORK/acked-$table") "$WORK/held") ]] || return 1
		done
		[[ $(kv today "$node" get ledger sum) == $(wc -l <"$WORK/counted") ]] || return 1
	done
}

# refused: a released node that joins now ends, and its log says why.
refused() {
	local ended=0
	start late released
	wait "${PIDS[late]}" || ended=$?
	remove_node late
	[[ $ended == 4 ]] || fail "an older node that joins afterwards ends with code $ended, want 4"
	grep -q 'upgrade it' "$WORK/late.log" || fail "an older node that joins afterwards is not told why it is refused"
	ok "an older node that joins afterwards is refused, and told why"
}

# start_follower NAME PROGRAM FLAG...: start a read replica or a device.
start_follower() {
	: >"$WORK/$1.log"
	"$WORK/$2" start --name "$1" --http 127.0.0.1:0 "${@:3}" >>"$WORK/$1.log" 2>&1 </dev/null &
	REPLICA_PIDS[$1]=$!
}

# start_replica PROGRAM NODE...: start a read replica that follows those nodes. Its name is PROGRAM-replica.
start_replica() {
	local name=$1-replica node follow=""
	for node in "${@:2}"; do follow+=${follow:+,}${HTTP[$node]}; done
	start_follower "$name" "$1" --read local --follow "$follow"
	await 30 "$name copies all tables" replica_started "$name"
}

replica_started() {
	REPLICA_HTTP[$1]=$(sed -n 's/^replica .*HTTP on \([^ ]*\), following.*/\1/p' "$WORK/$1.log" 2>/dev/null)
	[[ -n ${REPLICA_HTTP[$1]} ]] && grep -q 'replica started' "$WORK/$1.log"
}

has_value() { [[ $(kv today "$1" get "$2" "$3" 2>/dev/null) == "$4" ]]; }

# replica_follows REPLICA NODE: writes travel both ways between them.
replica_follows() {
	local table
	for table in load ledger; do
		kv released "$1" put "$table" forwarded "from $1 to $2" >/dev/null
		has_value "$2" "$table" forwarded "from $1 to $2" || fail "$table: $2 lacks a write at $1"
		kv released "$2" put "$table" followed "from $2 to $1" >/dev/null
		await 30 "$table: writes travel between $1 and $2" has_value "$1" "$table" followed "from $2 to $1"
	done
}

# all_contents NODE: contents, and the tables that were written during the upgrade.
all_contents() { contents today "$1" && entries today "$1" "${LOADED_TABLES[@]}" services; }

replica_equal() { all_contents c >"$WORK/at-node" && all_contents "$1" >"$WORK/have" && matches at-node; }

stop_replica() {
	kill -TERM "${REPLICA_PIDS[$1]}"
	wait "${REPLICA_PIDS[$1]}" || fail "$1 does not stop gracefully"
}

# start_relay NAME [HOST_NAME]: start upgrade/relay.py, and put its address into RELAYS.
start_relay() {
	point_relay "$1"
	python3 internal/dev/scripts/upgrade/relay.py "$WORK/target-$1" "${@:2}" >"$WORK/relay-$1" 2>"$WORK/relay-$1.log" &
	await 10 "the relay $1 listens" test -s "$WORK/relay-$1" >/dev/null
	RELAYS[$1]=$(cat "$WORK/relay-$1")
}

# point_relay NAME [NODE]: send new connections to that node, or refuse them.
point_relay() { echo "${2:+${HTTP[$2]}}" >"$WORK/target-$1"; }

# has_chunks: the last value that was written to the content table can be read.
has_chunks() {
	local key
	key=$(tail -n 1 "$WORK/acked-files")
	kv released c get files "$key" | cmp -s - <(seq "${key#k}" $((${key#k} + 20000)))
}

kill_all() {
	kill_nodes "${!PIDS[@]}"
	HTTP=() ROUTE=() RESP=()
}

# restart_all PROGRAM [COMMAND...]: kill all nodes at once, run the command, and start the program in their directories.
restart_all() {
	local program=$1 node
	shift
	kill_all
	"$@"
	for node in a b c; do start "$node" "$program"; done
	await 30 "all nodes were killed at once, and see each other again" all_see_three
}

save_directories() { mkdir "$WORK/saved" && cp -a "$WORK"/data-? "$WORK/saved"; }

remove_directories() { rm -rf "$WORK"/data-?; }

use_saved_directories() { remove_directories && mv "$WORK"/saved/data-? "$WORK"; }

same_contents() {
	local node
	for node in a b c; do
		contents today "$node" >"$WORK/have" 2>&1 && matches contents || return 1
	done
}

same_open_merges() {
	local node
	for node in a b c; do
		open_merges today "$node" >"$WORK/have" && matches merges || return 1
	done
}

# has_stored_data: the nodes have all that the release had written to disk before the upgrade.
has_stored_data() { same_contents && same_open_merges && same_journals && has_local_keys; }

# fill_cluster fills a cluster of the release, and keeps a backup and what clients see.
fill_cluster() {
	local node kind
	for node in a b c; do start "$node" released; done
	await 30 "three released nodes see each other" all_see_three
	RELEASED_LEVEL=$(own_level a)
	for kind in eventual strong content redis per_node merges sites devices journal; do "prepare_$kind" >/dev/null; done
	for kind in history erasures; do since 0.3.0 "prepare_$kind" >/dev/null; done
	await 30 "they are equal" equal
	await 30 "the release merges by the rules of its tables" has_released_merges
	kv released a backup "$WORK/released.kvnode" >/dev/null 2>&1 || fail "the release makes no backup"
	contents released a >"$WORK/contents"
	open_merges released a >"$WORK/merges"
}

# use_release also keeps a copy of the data directories.
use_release() {
	local node
	fill_cluster
	restart_all released save_directories
	await 30 "the release has the same data after that" has_stored_data
	for node in a b c; do kv released "$node" put services "$node/web" released >/dev/null; done
	sleep 3 # until the mergers have resolved the conflicts
	observe released a >"$WORK/want"
	await 30 "all nodes show the same" same_everywhere a
}

upgrade_under_load() {
	local name
	local -a clients=()
	note_addresses
	start_editors
	for name in "load durable 0" "ledger visits 1" "shipments files regional"; do
		# shellcheck disable=SC2086 # several tables
		write_on $name &
		clients+=($!)
	done
	for name in x y z; do
		count_on "$name" &
		clients+=($!)
	done
	start_replica released c b a
	start_devices

	upgrade a b
	level_is_kept
	upgrade_van b
	devices_deliver a
	builtins_while_mixed
	start_replica today b c a
	replica_follows today-replica b
	replica_follows released-replica a

	follow_with_till b
	upgrade b c
	level_is_kept
	devices_deliver b

	follow_with_till c
	upgrade c a
	level_has_risen
	devices_deliver c
	builtins_after_upgrade

	touch "$WORK/stop"
	wait "${clients[@]}"
	edits_count_once
	await 30 "all $(cat "$WORK"/acked-* "$WORK/counted" | wc -l) acknowledged writes are at all nodes, and the counter is exact" nothing_lost "${LOADED_TABLES[@]}"
	has_chunks || fail "a value that was written to the content table cannot be read"
	for name in released-replica today-replica; do
		await 30 "$name has the same data as the nodes" replica_equal "$name"
		stop_replica "$name"
	done
}

stored_data_opens() {
	restart_all today use_saved_directories
	await 30 "data directories that only the release has written open whole" has_stored_data
	since 0.3.0 undo_old_edits stored a b
	since 0.3.0 stay_erased before
	level_has_risen
}

backup_is_restored() {
	restart_all today remove_directories
	kv today a restore "$WORK/released.kvnode" >"$WORK/restore.log" 2>&1 || fail "the backup of the release is not restored"
	await 30 "a backup of the release is restored whole into a new cluster" same_contents
	since 0.3.0 stay_erased before
}

rolling_upgrade() {
	build "$(cat testdata/released/COMMIT)"
	use_release
	upgrade_under_load
	refused
	merges_after_upgrade
	devices_after_upgrade
	clients_use_a_dotted_name
	restart_all today
	await 30 "tables on disk and strong tables have all acknowledged writes" nothing_lost "${DURABLE_TABLES[@]}"
	await 30 "the other tables and the journals have their contents" has_stored_data
	await 30 "the edits of the devices still count once" has_sum stock tea "$STOCK"
	await 30 "the undos are still in the history" are_undone a b c
	stay_erased "${ERASURE_STAGES[@]}"
	level_has_risen
	stored_data_opens
	backup_is_restored
	older_data_opens
}

need go git jq curl tar xz sha256sum shuf redis-cli python3 node
make_work_dir
case "$# ${1:-}" in
"0 ") rolling_upgrade ;;
"2 --cold") cold_start "$2" ;;
"2 --sample") write_sample "$2" ;;
*) fail "usage: internal/dev/scripts/upgrade.sh [--cold VERSION | --sample COMMIT]" ;;
esac
printf '\ndone in %d s\n' "$SECONDS"
