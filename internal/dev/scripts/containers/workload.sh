# Writes new keys to each kind of table through the Service, and checks that no acknowledged write is lost.
# shellcheck shell=bash

readonly TABLES=(memory disk strong sharded)

create_tables() {
	local key
	kvnode table create memory --storage memory
	kvnode table create disk
	kvnode table create strong --consistency strong
	kvnode table create sharded --consistency strong --shards 3..8
	for key in 1 2; do kvnode table shards sharded split $key; done
	mkdir "$WORK/acknowledged"
	touch "$WORK/logs/failed-writes"
}

# write_key TABLE KEY: the value is the key. Its first digit chooses the shard.
write_key() {
	local output
	output=$(kvnode put "$1" "$2" "$2" 2>&1) && echo "$2 $2" >>"$WORK/acknowledged/$1" && return
	echo "$1 $2: ${output//$'\n'/ }" >>"$WORK/logs/failed-writes"
	return 1
}

write_everywhere() {
	local target
	for target in memory/0 disk/0 strong/0 sharded/{0,1,2}; do
		write_key "${target%/*}" "${target#*/}-$EPOCHREALTIME" || return
	done
}

# await_writes WHEN
await_writes() { await 60 "all tables and shards accept writes $1" write_everywhere; }

start_writer() {
	touch "$WORK/writing"
	while [[ -e $WORK/writing ]]; do
		write_everywhere || true
		sleep 0.2
	done &
	WRITER=$!
}

stop_writer() {
	local table
	for table in "${TABLES[@]}"; do
		[[ $WORK/acknowledged/$table -nt $WORK/writing ]] || fail "no write to $table has succeeded meanwhile"
	done
	rm "$WORK/writing"
	wait "$WRITER"
}

# has_writes ADDRESS [FLAG...]
has_writes() {
	local table
	for table in "${TABLES[@]}"; do
		sort "$WORK/acknowledged/$table" >"$WORK/wanted" || return
		kvnode scan "$table" --addr "$@" --output json 2>>"$WORK/logs/client" | jq -r '"\(.key) \(.value)"' | sort >"$WORK/found" || return
		comm -23 "$WORK/wanted" "$WORK/found" >"$WORK/logs/missing-writes"
		[[ ! -s $WORK/logs/missing-writes ]] || return
	done
}

# check_cluster: the pods are the members, all are healthy, and each serves all acknowledged writes.
check_cluster() {
	local pod members
	kvnode cluster health --wait 3m --output json >"$WORK/logs/health" || fail "the cluster is not healthy"
	members=$(jq -r 'map(.name) | sort | join(" ")' "$WORK/logs/health")
	[[ $members == "${PODS[*]}" ]] || fail "the members are $members, want ${PODS[*]}"
	for pod in "${PODS[@]}"; do
		await 60 "$pod has all writes" has_writes "$pod.kvnode-nodes.default.svc" --read local >/dev/null
	done
	ok "${#PODS[@]} healthy nodes have all $(cat "$WORK"/acknowledged/* | wc -l) acknowledged writes; $(wc -l <"$WORK/logs/failed-writes") have failed so far"
}
