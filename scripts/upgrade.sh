#!/usr/bin/env bash
# A rolling upgrade: three nodes of the released commit are replaced by today's, one by one, while clients write. Values, siblings, verdicts, conditions and exit
# codes stay what they were at every node and with either command line, no acknowledged write is lost, and an older node that comes afterwards is refused. Tables
# on disc and consistent ones are refused until all are upgraded, and then outlive all processes. A kept program that uses every exported name of the release still compiles.
#
# Usage: scripts/upgrade.sh [COMMIT]     the released one by default
# KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib.sh

readonly RELEASED=${1:-7804e0a}
declare -A PIDS=() HTTP=() ROUTE=()

cleanup() {
	local code=$? log
	trap - EXIT INT TERM
	set +e
	touch "$WORK/stop"
	kill -KILL "${PIDS[@]}" 2>/dev/null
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
	(cd "$WORK/source" && go build -o "$WORK/released" ./cmd/kvnode)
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

# kv PROGRAM NODE ARGUMENTS...: a command line, asked of a node.
kv() {
	local program=$1 node=$2
	shift 2
	"$WORK/$program" --addr "${HTTP[$node]}" "$@"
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
	kv released a table create plain --type ordered_set >/dev/null
	kv released a table create load >/dev/null
	kv released a table create both >/dev/null
	kv released a table create tags --handler set-union >/dev/null
	kv released a table create counts --handler max >/dev/null
	kv released b table create carts --handler json-merge --deletes visible >/dev/null
	for ((i = 0; i < 300; i++)); do printf '{"key":"k%03d","value":"value %d"}\n' "$i" "$i"; done | kv released c put plain --from - >/dev/null 2>&1
	kv released b del plain k007 k100 >/dev/null
	for i in 1 2 3; do
		fork both "k$i" base left right
		fork tags "k$i" one "$(printf 'one\ntwo')" "$(printf 'one\nthree')"
		fork counts "k$i" 1 "1$i" "2$i"
		fork_cart "k$i"
	done
	STALE=$(kv released a get plain k001 --output json | jq -r .context)
	kv released a put plain k001 changed >/dev/null
}

# leave_known deletes documents whose base the release does not know: it merges them all the same, and drops what one side has changed.
leave_known() {
	local key
	for key in $(kv released a conflict ls --open --output json | jq -r '.[] | select(.table == "carts" and .base == null) | .key'); do
		kv released a del carts "$key" >/dev/null
	done
}

# judge waits until the merger has judged the conflicts. The release forgets the base of one that is slow to come up, as on a busy machine: then there is another one.
judge() {
	local try
	for try in 1 2 3 4 5; do
		sleep 3
		leave_known
		[[ $(code kv released a get carts k1) != 0 ]] || return 0
		fork_cart k1
	done
	fail "the release knows no base of a conflict in $try tries"
}

# code COMMAND...: with which code it ends.
code() {
	local ended=0
	"$@" >/dev/null 2>&1 </dev/null || ended=$?
	echo "$ended"
}

# observe PROGRAM NODE: all that clients see there and that an upgrade must not change.
observe() {
	local program=$1 node=$2 table
	for table in plain both tags counts carts; do
		kv "$program" "$node" match "$table" '*' --output json | jq -c --arg t "$table" '[$t, .key, .value, .state]' | sort
	done
	for table in both tags counts carts; do
		kv "$program" "$node" get "$table" k1 --siblings --output json | jq -c '[.state, .value, [.siblings[] | .value]]'
	done
	kv "$program" "$node" conflict ls --open --output json | jq -c '.[] | [.table, .key, .state, .verdict, .plugin, (.base // {}).value, [.versions[].value]]' | sort
	echo "absent key $(code kv "$program" "$node" get plain k007)" \
		"absent table $(code kv "$program" "$node" get nowhere k)" \
		"present $(code kv "$program" "$node" put plain k001 x --if-absent)" \
		"stale $(code kv "$program" "$node" put plain k001 x --if-unchanged "$STALE")" \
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

# conditions FROM TO: what was read at one node is a condition at another one, which holds once.
conditions() {
	local token
	token=$(kv released "$1" get plain k002 --output json | jq -r .context)
	[[ $(code kv today "$2" put plain k002 "$1$2" --if-unchanged "$token") == 0 ]] || fail "a token of $1 does not hold at $2"
	[[ $(code kv released "$1" put plain k002 again --if-unchanged "$token") == 4 ]] || fail "a token of $1 that $2 has used holds again"
	kv today "$2" put plain k002 "value 2" >/dev/null
}

# write_on NAME: write until told to stop, at whatever node answers; the keys that were acknowledged go into a file.
write_on() {
	local n=0 address
	while [[ ! -e $WORK/stop ]]; do
		n=$((n + 1))
		for address in $(cat "$WORK/addresses"); do
			if curl -sf -o /dev/null --max-time 10 -X PUT --data-binary "$n" "http://$address/v1/tables/load/keys/$1$n"; then
				echo "$1$n" >>"$WORK/acked"
				break
			fi
		done
	done
}

note_addresses() { printf '%s\n' "${HTTP[@]}" >"$WORK/addresses"; }

upgrade() {
	local node=$1 from=$2 to=$3
	printf '%s\n' "${HTTP[@]}" | grep -v "^${HTTP[$node]}\$" >"$WORK/addresses"
	stop "$node"
	start "$node" today
	await 30 "$node is upgraded, ready, and all see three" all_see_three
	note_addresses
	await 30 "values, siblings, verdicts and exit codes are the same at all nodes" same_everywhere
	conditions "$from" "$to"
	conditions "$to" "$from"
	ok "what is read at $from is a condition at $to, and the reverse"
}

nothing_lost() {
	local node
	for node in a b c; do
		kv today "$node" match load '*' --output json | jq -r .key | sort >"$WORK/held"
		[[ -z $(comm -23 <(sort "$WORK/acked") "$WORK/held") ]] || return 1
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

disc_is_refused() {
	local said
	said=$(kv today a table create durable --storage disc 2>&1) && fail "a table on disc is created before c is upgraded"
	[[ $said == *'not all members understand it yet (c)'* ]] || fail "a table on disc is refused for another reason: $said"
	ok "a table on disc is refused, and c is named"
}

consistent_is_refused() {
	local said
	said=$(kv today a table create bank --consistency strong 2>&1) && fail "a consistent table is created before c is upgraded"
	[[ $said == *'not all members understand this yet'*'(c)'* ]] || fail "a consistent table is refused for another reason: $said"
	ok "a consistent table is refused, and c is named"
}

has() { [[ $(kv today a get "$1" k 2>/dev/null) == v ]]; }

found() {
	[[ $(kv today c table create bank --consistency strong --output json | jq -r '.voters | join(" ")') == "a b c" ]] || fail "the upgraded nodes do not all vote"
	kv today b txn put bank k v >/dev/null
	[[ $(kv released a get bank k) == v ]] || fail "the earlier command line does not read a consistent table"
	ok "a consistent table is created, and the earlier command line reads it"
}

# outlive: all processes end at once.
outlive() {
	local node
	kv today a table create durable --storage disc >/dev/null
	[[ $(kv today b put durable k v --output json | jq .acked) == 3 ]] || fail "a write is not on three discs"
	kill -KILL "${PIDS[@]}"
	wait "${PIDS[@]}" 2>/dev/null || true
	PIDS=() HTTP=() ROUTE=()
	for node in a b c; do start "$node" today; done
	await 30 "a table on disc is there after all processes have ended at once" has durable
	await 30 "and so is the consistent one" has bank
}

main() {
	local writer earlier
	local -a writers=()
	need go git jq curl tar
	WORK=$(mktemp -d "${TMPDIR:-/tmp}/kvnode-upgrade.XXXXXX")
	trap cleanup EXIT
	trap 'exit 130' INT TERM
	build
	for node in a b c; do start "$node" released; done
	await 30 "three released nodes see each other" all_see_three
	earlier=$(kv released a cluster members --output json | jq '.[0].release // 1')
	prepare
	await 30 "they are equal" equal
	judge
	await 30 "they are equal again" equal
	observe released a >"$WORK/want"
	note_addresses
	for writer in x y; do
		write_on "$writer" &
		writers+=($!)
	done
	await 30 "all nodes show the same" same_everywhere
	upgrade a b a
	upgrade b c b
	[[ $(kv today a cluster members --output json | jq -r "[.[] | select(.release == $earlier) | .name] | join(\" \")") == c ]] || fail "the members do not name c, which is not upgraded"
	((earlier > 2)) || disc_is_refused
	consistent_is_refused
	upgrade c a c
	touch "$WORK/stop"
	wait "${writers[@]}"
	await 30 "all $(wc -l <"$WORK/acked") writes that were acknowledged meanwhile are at all nodes" nothing_lost
	[[ $(kv today a cluster status --output json | jq .release) -gt $earlier ]] || fail "what the release has brought is not in use"
	refused
	found
	outlive
	printf '\nupgraded in %d s\n' "$SECONDS"
}

main "$@"
