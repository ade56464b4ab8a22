# The steps of internal/dev/scripts/upgrade.sh for what only releases before 0.1.0 have stored: their built-in handlers, among them a json-merge
# that is not three-way, and a user's plugin named text-merge.
#
# The sample is the data directory of a single node of commit 88502d59, as after a crash, and must never change. Its store has only
# write-ahead logs, which compress better than sstables. The Redis tables are cache and locks, which is strong. The other tables have
# the key k, with an open conflict in all but tallies. The user's plugin is that commit's max.
# shellcheck shell=bash

readonly OLDER_SAMPLE=testdata/88502d59.tar.xz
readonly OLDER_JSON_MERGE=93201d36bb0db2063af5be17b4245d7bd30efd1bdaa5d9c86a926657f042c84f

start_older() {
	start older today
	kv today older table wait lists >/dev/null 2>&1
}

has_older_values() {
	local table
	{
		for table in tags counts newest own; do
			kv today older get "$table" k --siblings --output json | jq -c '[.value, [.siblings[].value]]'
		done
		kv today older get lists k --siblings --output json | jq -r '.siblings[].value'
		kv today older incr tallies k 0
		for table in cache locks; do redis older "$table" <<<$'GET name\nGET visits\nHGETALL cart\nSMEMBERS tags' | paste -s -d ' '; done
	} >"$WORK/have" 2>&1
	diff - "$WORK/have" >"$WORK/difference.log" <<-'END'
		["one\nthree\ntwo",["one\ntwo","one\nthree"]]
		["21",["21","11"]]
		["right",["left","right"]]
		["21",["21","11"]]
		{"items":["milk","eggs"]}
		{"items":["milk","tea"]}
		3
		anna 7 apples 2 soft
		anna 7 apples 2 soft
	END
}

has_new_json_merge() {
	[[ $(active older lists .merge) == three-way ]] && has_result older lists k 'resolved {"items":["milk","eggs","tea"]}'
}

has_old_json_merge() {
	[[ $(active older lists '[.sha256, .merge, .limits.fuel] | join(" ")') == "$OLDER_JSON_MERGE siblings 100000000" ]] &&
		has_result older lists k 'resolved {"items":["milk","tea"]}'
}

older_data_opens() {
	kill_all
	mkdir "$WORK/data-older"
	tar -x -f "$OLDER_SAMPLE" -C "$WORK/data-older"
	start_older
	await 60 "the json-merge table of a directory of 88502d59 becomes three-way" has_new_json_merge
	await 30 "all its values and siblings are there" has_older_values

	kv today older table create later --handler text-merge >/dev/null 2>&1
	[[ $(active older later .sha256) == $(active older own .sha256) ]] || fail "a user's plugin loses the name text-merge"

	kv today older plugin rollback lists >/dev/null
	stop older
	start_older
	await 60 "a rollback brings back the old json-merge, and outlasts a restart" has_old_json_merge
}
