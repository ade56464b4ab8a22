#!/usr/bin/env bash
# A rolling upgrade: three nodes of the release are replaced by today's, one by one, while clients write to tables in memory,
# tables on disk and strong tables. Values, siblings, verdicts, conditions and exit codes stay the same at every node and with
# either command line, no acknowledged write is lost, and a counter stays exact. Then today's program opens the data directories
# and a backup that the release wrote. A program that uses every exported name of the release still compiles.
# A read replica follows the upgraded nodes from the first one on, and ends with the same data as they have.
#
# Usage: scripts/upgrade.sh [COMMIT]     the released one by default
# KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib.sh

readonly RELEASED=${1:-2381922}
declare -A PIDS=() HTTP=() ROUTE=()
declare -a UPGRADED=()

cleanup() {
	local code=$? log
	trap - EXIT INT TERM
	set +e
	touch "$WORK/stop"
	kill -KILL $(jobs -p) 2>/dev/null
	wait 2>/dev/null
	if ((code != 0)); then
		for log in "$WORK"/*.log; do { echo "--- $(basename "$log")"; tail -n 15 "$log"; } >&2; done
	fi
	if [[ -n ${KEEP:-} ]]; then echo "logs: $WORK" >&2; else rm -rf "$WORK"; fi
	exit "$code"
}

build() {
	git cat-file -e "$RELEASED^{commit}" 2>/dev/null || fail "commit $RELEASED is not in this clone: 'git fetch --unshallow' brings the history"
	mkdir "$WORK/source"
	git archive "$RELEASED" | tar -x -C "$WORK/source"
	# Without -trimpath the temporary directory would be part of the build cache's keys.
	(cd "$WORK/source" && CGO_ENABLED=0 go build -trimpath -o "$WORK/released" ./cmd/kvnode)
	go build -o "$WORK/today" ./cmd/kvnode
	ok "$RELEASED and today's kvnode are built"
	go vet ./testdata/released
	ok "the program that uses every exported name of the release compiles"
}

# start NODE PROGRAM: start a node in its data directory, joined to those that run, and wait until it says where it listens.
start() {
	local node=$1 program=$2 route line=""
	local -a join=()
	for route in "${ROUTE[@]}"; do join+=(--join "$route"); done
	: >"$WORK/$node.log"
	"$WORK/$program" start --name "$node" --cluster upgrade --data "$WORK/data-$node" --http 127.0.0.1:0 --route 127.0.0.1:0 \
		"${join[@]}" >>"$WORK/$node.log" 2>&1 </dev/null &
	PIDS[$node]=$!
	for ((i = 0; i < 300 && ${#line} == 0; i++)); do
		sleep 0.1
		line=$(grep -m 1 -o 'HTTP on [^ ]*, routes on [^ ,]*' "$WORK/$node.log" || true)
	done
	[[ -n $line ]] || fail "$node does not say where it listens"
	HTTP[$node]=$(sed 's/HTTP on \(.*\), routes.*/\1/' <<<"$line")
	ROUTE[$node]=${line##* }
}

stop() {
	kill -TERM "${PIDS[$1]}"
	wait "${PIDS[$1]}" || fail "$1 does not end in order"
	unset "PIDS[$1]" "HTTP[$1]" "ROUTE[$1]"
}

# kv PROGRAM NODE ARGUMENTS...: a command line, asked of a node or of "replica".
kv() {
	local program=$1 node=$2 address
	shift 2
	if [[ $node == replica ]]; then address=$REPLICA_HTTP; else address=${HTTP[$node]}; fi
	"$WORK/$program" --addr "$address" "$@"
}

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

fork_cart() { fork carts "$1" '{"apples":1,"pears":1}' '{"apples":2,"pears":1}' '{"apples":1,"pears":3}'; }

prepare() {
	local i
	kv released a table create plain --type ordered_set --storage disc >/dev/null
	kv released a table create load >/dev/null
	kv released a table create durable --storage disc >/dev/null
	kv released a table create ledger --consistency strong >/dev/null
	kv released a table create bank --consistency strong >/dev/null
	kv released b txn put bank anna 100 put bank bob 0 >/dev/null
	kv released c txn if bank anna min 30 incr bank anna -30 incr bank bob 30 >/dev/null
	kv released a put bank lease held --ttl 24h >/dev/null
	kv released a table create both --storage disc >/dev/null
	kv released a table create tags --handler set-union --storage disc >/dev/null
	kv released a table create counts --handler max --storage disc >/dev/null
	kv released b table create carts --handler json-merge --deletes visible --storage disc >/dev/null
	kv released c plugin install calc testdata/modules/functions.wasm >/dev/null 2>&1
	for ((i = 0; i < 300; i++)); do printf '{"key":"k%03d","value":"value %d"}\n' "$i" "$i"; done | kv released c put plain --from - >/dev/null 2>&1
	kv released b del plain k007 k100 >/dev/null
	for i in 1 2 3; do
		fork both "k$i" base left right
		fork tags "k$i" one "$(printf 'one\ntwo')" "$(printf 'one\nthree')"
		fork counts "k$i" 1 "1$i" "2$i"
		fork_cart "k$i"
	done
	STALE_STRONG=$(kv released a get bank anna --output json | jq -r .context)
	kv released a incr bank anna 1 >/dev/null
	STALE=$(kv released a get plain k001 --output json | jq -r .context)
	kv released a put plain k001 changed >/dev/null
}

# code COMMAND...: with which code it ends.
code() {
	local ended=0
	"$@" >/dev/null 2>&1 </dev/null || ended=$?
	echo "$ended"
}

# contents PROGRAM NODE: the keys, values and siblings that clients see there, and which keys expire.
contents() {
	local program=$1 node=$2 table
	for table in plain both tags counts carts bank; do
		kv "$program" "$node" match "$table" '*' --output json | jq -c --arg t "$table" '[$t, .key, .value, .state, .expires != null]' | sort
	done
	for table in both tags counts carts; do
		kv "$program" "$node" get "$table" k1 --siblings --output json | jq -c '[.state, .value, [.siblings[] | .value]]'
	done
}

# observe PROGRAM NODE: all that clients see there and that an upgrade must not change.
observe() {
	local program=$1 node=$2
	contents "$program" "$node"
	kv "$program" "$node" conflict ls --open --output json | jq -c '.[] | [.table, .key, .state, .verdict, .plugin, (.base // {}).value, [.versions[].value]]' | sort
	echo "absent key $(code kv "$program" "$node" get plain k007)" \
		"absent table $(code kv "$program" "$node" get nowhere k)" \
		"present $(code kv "$program" "$node" put plain k001 x --if-absent)" \
		"stale $(code kv "$program" "$node" put plain k001 x --if-unchanged "$STALE")" \
		"stale strong $(code kv "$program" "$node" put bank anna x --if-unchanged "$STALE_STRONG")" \
		"overdrawn $(code kv "$program" "$node" txn if bank anna min 1000 incr bank anna -1000)" \
		"no token $(code kv "$program" "$node" put plain k001 x --if-unchanged nonsense)" \
		"other options $(code kv "$program" "$node" table create plain --type set)" \
		"bad name $(code kv "$program" "$node" table create '?')"
}

same_everywhere() {
	local node program
	for node in a b c; do
		for program in released today; do
			observe "$program" "$node" >"$WORK/have" 2>&1 || return 1
			cmp -s "$WORK/want" "$WORK/have" || return 1
		done
	done
}

# conditions FROM TO: what was read at one node is a condition at another one, which is met once.
conditions() {
	local table context
	for table in load ledger; do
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
	UPGRADED+=("$1")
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

# write_on TABLE: write until told to stop, at whatever node answers; the keys that were acknowledged go into a file.
write_on() {
	local n=0 address
	while [[ ! -e $WORK/stop ]]; do
		n=$((n + 1))
		for address in $(cat "$WORK/addresses"); do
			if curl -sf -o /dev/null --max-time 10 -X PUT --data-binary "$n" "http://$address/v1/tables/$1/keys/k$n"; then
				echo "k$n" >>"$WORK/acked-$1"
				break
			fi
		done
	done
}

# count_on NAME: add to one key of a strong table until told to stop, each time until some node has acknowledged it.
count_on() {
	local n=0
	while [[ ! -e $WORK/stop ]]; do
		n=$((n + 1))
		until "$WORK/released" --addr "$(shuf -n 1 "$WORK/addresses")" incr ledger sum --idempotency-key "$1$n" >/dev/null 2>&1; do
			sleep 0.1
		done
		echo "$1$n" >>"$WORK/counted"
	done
}

note_addresses() { printf '%s\n' "${HTTP[@]}" >"$WORK/addresses"; }

upgrade() {
	local node=$1 from=$2 to=$3
	printf '%s\n' "${HTTP[@]}" | grep -v "^${HTTP[$node]}\$" >"$WORK/addresses"
	stop "$node"
	start "$node" today
	await 30 "$node is upgraded, ready, and all see three" all_see_three
	kv today "$node" cluster health --wait 1m >"$WORK/health.log" 2>&1 || fail "the cluster does not become healthy after the upgrade of $node"
	note_addresses
	await 30 "values, siblings, verdicts and exit codes are the same at all nodes" same_everywhere
	conditions "$from" "$to"
	conditions "$to" "$from"
	ok "what is read at $from is a condition at $to, and the reverse"
	calls "$node"
}

# nothing_lost TABLE...
nothing_lost() {
	local node table
	for node in a b c; do
		for table; do
			kv today "$node" match "$table" '*' --output json | jq -r .key | sort >"$WORK/held"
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
	unset "PIDS[late]" "HTTP[late]" "ROUTE[late]"
	[[ $ended == 4 ]] || fail "an older node that joins afterwards ends with code $ended, want 4"
	grep -q 'upgrade it' "$WORK/late.log" || fail "an older node that joins afterwards is not told why it is refused"
	ok "an older node that joins afterwards is refused, and told why"
}

create_previous() { kv today a table create previous --consistency strong --watch-previous; }

# previous_refused: while some node is of the release, no table gets --watch-previous.
previous_refused() {
	[[ $(code create_previous) == 4 ]] || fail "--watch-previous is not refused in a mixed cluster"
	ok "--watch-previous is refused in a mixed cluster"
}

# previous_allowed: afterwards it works, and the release refuses a backup of such a table.
previous_allowed() {
	create_previous >/dev/null 2>&1 || fail "--watch-previous is refused after the upgrade"
	kv today a backup "$WORK/previous.kvnode" previous >/dev/null 2>&1 || fail "a table with --watch-previous is not backed up"
	[[ $(kv released a backup verify "$WORK/previous.kvnode" 2>&1) == *"version 2.0"* ]] || fail "the release does not refuse that backup by its version"
	ok "--watch-previous works after the upgrade, and the release refuses a backup that has it"
}

add_index() { kv today a table index add people city; }

# index_refused: while some node is of the release, no table gets an index.
index_refused() {
	kv released c table create people --consistency strong >/dev/null
	kv released c put people anna '{"city":"Oslo"}' >/dev/null
	[[ $(code add_index) == 4 ]] || fail "an index is not refused in a mixed cluster"
	ok "an index is refused in a mixed cluster"
}

# index_allowed: afterwards it finds what the release has written, and the release refuses a backup of it.
index_allowed() {
	add_index >/dev/null 2>&1 || fail "an index is refused after the upgrade"
	[[ $(kv today b scan people --index city --equal Oslo --output json | jq -r .key) == anna ]] || fail "the index does not find a key of the release"
	kv today a backup "$WORK/indexed.kvnode" people >/dev/null 2>&1 || fail "a table with an index is not backed up"
	[[ $(kv released a backup verify "$WORK/indexed.kvnode" 2>&1) == *"version 3.0"* ]] || fail "the release does not refuse that backup by its version"
	ok "an index works after the upgrade, and the release refuses a backup that has it"
}

# start_replica: start a read replica that is given nodes of the release too, which have no feed.
start_replica() {
	"$WORK/today" start --name replica --http 127.0.0.1:0 --read local --follow "${HTTP[c]},${HTTP[b]},${HTTP[a]}" \
		>"$WORK/replica.log" 2>&1 </dev/null &
	REPLICA_PID=$!
	await 30 "a replica copies all tables in a mixed cluster" replica_started
}

replica_started() {
	REPLICA_HTTP=$(sed -n 's/^replica .*HTTP on \([^ ]*\), following.*/\1/p' "$WORK/replica.log" 2>/dev/null)
	[[ -n $REPLICA_HTTP ]] && grep -q 'replica started' "$WORK/replica.log"
}

replica_has() { [[ $(kv today replica get "$1" "$2" 2>/dev/null) == "$3" ]]; }

# replica_follows NODE: writes travel both ways between the replica and a node of the release.
replica_follows() {
	local table
	for table in load ledger; do
		kv released replica put "$table" forwarded "to $1" >/dev/null
		[[ $(kv released "$1" get "$table" forwarded) == "to $1" ]] || fail "$table: $1 lacks a write at the replica"
		kv released "$1" put "$table" followed "from $1" >/dev/null
		await 30 "$table: writes travel between the replica and $1, a node of the release" replica_has "$table" followed "from $1"
	done
}

# all_contents NODE: contents, and the tables that were written during the upgrade.
all_contents() {
	local table
	contents today "$1"
	for table in load durable ledger people; do
		kv today "$1" match "$table" '*' --output json | jq -c --arg t "$table" '[$t, .key, .value]' | sort || return 1
	done
}

replica_equal() { all_contents c >"$WORK/at-node" && all_contents replica >"$WORK/have" && cmp -s "$WORK/at-node" "$WORK/have"; }

stop_replica() {
	kill -TERM "$REPLICA_PID"
	wait "$REPLICA_PID" || fail "the replica does not stop gracefully"
}

create_content() { kv today a table create media --copies 2; }

create_owned() { kv today a table create services --owned 15s; }

# kinds_refused: while some node is of the release, content and owned tables fail with old_members.
kinds_refused() {
	local kind
	for kind in content owned; do
		[[ $("create_$kind" 2>&1) == *'not all members understand'* ]] || fail "$kind tables are not refused in a mixed cluster"
	done
	ok "content and owned tables are refused in a mixed cluster"
}

kinds_allowed() {
	create_owned >/dev/null || fail "an owned table is refused after the upgrade"
	create_content >/dev/null || fail "a content table is refused after the upgrade"
	seq 300000 | kv today a put media numbers - >/dev/null || fail "a content table refuses a value"
	kv today c get media numbers | cmp -s - <(seq 300000) || fail "a content table does not return its value"
	ok "content and owned tables work after the upgrade"
}

# shards_refused: while some node is of the release, a sharded table fails with old_members, and that node can still list its tables.
shards_refused() {
	local answer
	answer=$(curl -s --max-time 60 -X PUT -d '{"consistency":"strong","shards":{"max":4}}' "http://${HTTP[a]}/v1/tables/orders")
	[[ $(jq -r .code <<<"$answer") == old_members ]] || fail "a sharded table is not refused with old_members in a mixed cluster: $answer"
	answer=$(kv released c table ls) || fail "the release cannot list its tables after a sharded one was refused"
	[[ $answer != *orders* ]] || fail "a sharded table was refused, but exists"
	ok "a sharded table is refused in a mixed cluster"
}

has_orders() {
	local node
	for node in a b c; do
		[[ $(kv today "$node" get orders anna) == 1 && $(kv released "$node" get orders zoe) == 2 ]] || return 1
	done 2>/dev/null
}

# shards_allowed: afterwards it works, also with the command line of the release.
shards_allowed() {
	kv today a table create orders --consistency strong --shards 2..4 >/dev/null || fail "a sharded table is refused after the upgrade"
	{ kv today b put orders anna 1 && kv released c put orders zoe 2; } >/dev/null || fail "a sharded table refuses a write"
	kv today c table shards orders split m >/dev/null || fail "a shard does not split after the upgrade"
	has_orders || fail "a sharded table does not return its values after a split"
	ok "a sharded table works after the upgrade"
}

# restart_all PROGRAM [COMMAND...]: kill all nodes at once, run the command, and start the program in their directories.
restart_all() {
	local program=$1 node
	shift
	kill -KILL "${PIDS[@]}"
	wait "${PIDS[@]}" 2>/dev/null || true
	PIDS=() HTTP=() ROUTE=()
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
		contents today "$node" >"$WORK/have" 2>&1 && cmp -s "$WORK/contents" "$WORK/have" || return 1
	done
}

# use_release fills a cluster of the release, and keeps a backup and a copy of its data directories.
use_release() {
	local node
	for node in a b c; do start "$node" released; done
	await 30 "three released nodes see each other" all_see_three
	prepare
	await 30 "they are equal" equal
	kv released a backup "$WORK/released.kvnode" >/dev/null 2>&1 || fail "the release makes no backup"
	contents released a >"$WORK/contents"
	restart_all released save_directories
	await 30 "the release has the same contents after that" same_contents
	sleep 3 # until the mergers have resolved the conflicts
	observe released a >"$WORK/want"
	await 30 "all nodes show the same" same_everywhere
}

upgrade_under_load() {
	local name
	local -a clients=()
	note_addresses
	for name in load durable ledger; do
		write_on "$name" &
		clients+=($!)
	done
	for name in x y z; do
		count_on "$name" &
		clients+=($!)
	done
	upgrade a b a
	start_replica
	replica_follows b
	upgrade b c b
	replica_follows c
	previous_refused
	index_refused
	kinds_refused
	shards_refused
	upgrade c a c
	touch "$WORK/stop"
	wait "${clients[@]}"
	await 30 "all $(cat "$WORK"/acked-* "$WORK/counted" | wc -l) acknowledged writes are at all nodes, and the counter is exact" nothing_lost load durable ledger
	await 30 "the replica has the same data as the nodes" replica_equal
	stop_replica
}

release() { kv today a cluster status --output json | jq .release; }

main() {
	local earlier
	need go git jq curl tar shuf
	WORK=$(mktemp -d "${TMPDIR:-/tmp}/kvnode-upgrade.XXXXXX")
	trap cleanup EXIT
	trap 'exit 130' INT TERM
	build
	use_release
	earlier=$(release)
	upgrade_under_load
	if (($(release) > earlier)); then refused; fi
	previous_allowed
	index_allowed
	kinds_allowed
	shards_allowed
	restart_all today
	await 30 "tables on disk and strong tables have all acknowledged writes" nothing_lost durable ledger
	await 30 "the sharded table has its values" has_orders
	restart_all today use_saved_directories
	await 30 "data directories that only the release has written open whole" same_contents
	restart_all today remove_directories
	kv today a restore "$WORK/released.kvnode" >"$WORK/restore.log" 2>&1 || fail "the backup of the release is not restored"
	await 30 "a backup of the release is restored whole into a new cluster" same_contents
	printf '\nupgraded in %d s\n' "$SECONDS"
}

main "$@"
