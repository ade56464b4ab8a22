# The steps of internal/dev/scripts/upgrade.sh for the Python and JavaScript clients of the release.
# shellcheck shell=bash

declare -A EDITORS=()

released_python() { PYTHONPATH=$WORK/source/clients/python/src python3 "$@"; }

# start_editors: both clients add to one number in a three-way table, until the file stop exists.
start_editors() {
	local -a arguments=("$WORK/addresses" docs shared "$WORK/stop")
	kv released a put docs shared '{"n":0}' >/dev/null
	# A function would run in a subshell, and killing that would leave Python running.
	PYTHONPATH=$WORK/source/clients/python/src python3 internal/dev/scripts/upgrade/edit.py "${arguments[@]}" >"$WORK/edits-Python" 2>"$WORK/python.log" &
	EDITORS[Python]=$!
	node internal/dev/scripts/upgrade/edit.mjs "$WORK/source/clients/javascript/src/index.js" "${arguments[@]}" >"$WORK/edits-JavaScript" 2>"$WORK/javascript.log" &
	EDITORS[JavaScript]=$!
}

edits_count_once() {
	local language acknowledged unknown
	for language in "${!EDITORS[@]}"; do
		wait "${EDITORS[$language]}" || fail "the $language client of the release is refused"
	done
	read -r acknowledged unknown < <(awk '{ a += $1; u += $2 } END { print a, u }' "$WORK"/edits-*)
	await 30 "$acknowledged edits by the release's clients count exactly once ($unknown more have an unknown outcome)" \
		has_sum docs shared "$acknowledged" $((acknowledged + unknown))
}

# clients_use_a_dotted_name: a node refuses a name that is not its own, and serves the old clients under it once it is allowed.
clients_use_a_dotted_name() {
	local address
	start_relay dotted kv.example
	point_relay dotted a
	address=${RELAYS[dotted]}
	[[ $(curl -s --noproxy '*' "http://$address/v1/tables") == *'--allow-host kv.example'* ]] || fail "a foreign name is not refused"
	stop a
	KVNODE_ALLOW_HOST=kv.example start a today
	await 30 "a is back with --allow-host" all_see_three
	point_relay dotted a

	{
		"$WORK/released" --addr "$address" table create dotted
		"$WORK/released" --addr "$address" put dotted k go
		"$WORK/released" --addr "$address" get dotted k
	} >"$WORK/dotted.log" 2>&1 || true
	[[ $(tail -n 1 "$WORK/dotted.log") == go ]] || fail "the Go client of the release is refused under a dotted name"
	released_python -c '
import sys, kvnode
table = kvnode.Client(sys.argv[1]).table("dotted")
table.put("k", table.get("k").text() + " python")' "$address" || fail "the Python client of the release is refused under a dotted name"
	node --input-type=module -e '
const { Client } = await import(process.argv[1]);
const table = new Client(process.argv[2]).table("dotted");
await table.put("k", (await table.get("k")).text() + " javascript");' "$WORK/source/clients/javascript/src/index.js" "$address" ||
		fail "the JavaScript client of the release is refused under a dotted name"
	[[ $(kv today a get dotted k) == "go python javascript" ]] || fail "a write under a dotted name is lost"
	ok "under an allowed name, the Go, Python and JavaScript clients of the release are served"
}
