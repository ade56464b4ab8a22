# The steps of scripts/upgrade.sh that follow tables through the change to three-way merges.
#
# carts, docs, drafts and notes have the handler json-merge, and change their mode after the last upgrade. profiles has a user's
# plugin, and does not. That plugin is the release's json-merge under another name.
# shellcheck shell=bash

readonly BASE='{"a":0,"b":0,"c":0,"d":0}' ALL_EDITS='resolved {"a":1,"b":1,"c":1,"d":1}'
declare -A OLD_CONTEXTS=()

# context_of TABLE KEY: an absent key has a context too, which only the HTTP API shows.
context_of() { curl -s -o /dev/null -w '%header{Kvnode-Context}' "http://${HTTP[a]}/v1/tables/$1/keys/$2"; }

prepare_merges() {
	local table key
	for table in docs drafts notes; do kv released a table create "$table" --handler json-merge --storage disk; done
	kv released a plugin install fields "$WORK/source/plugins/examples/document/document.wasm.gz" 2>/dev/null
	kv released a table create profiles --handler fields --storage disk
	for key in k1 k2 k3; do fork_cart profiles "$key"; done

	for key in conflict updated; do fork_cart docs "$key"; done
	kv released a put docs current "$BASE"
	kv released a put docs overwritten "$BASE"
	for key in conflict current overwritten absent; do OLD_CONTEXTS[$key]=$(context_of docs "$key"); done
	kv released a put docs overwritten '{"a":1,"b":0,"c":0,"d":0}'
}

# result TABLE KEY: print the state and the value, once the handler has run.
result() {
	local entry i
	for ((i = 0; i < 100; i++)); do
		entry=$(kv released a get "$1" "$2" --output json 2>/dev/null | jq -r '"\(.state) \(.value | fromjson | tojson)"')
		[[ $entry == unavailable* ]] || break
		sleep 0.3
	done
	echo "$entry"
}

# two_rounds TABLE: both command lines edit a document concurrently, and then the merged one. Prints the result.
two_rounds() {
	local table=$1 fields seen document
	kv released a put "$table" rounds "$BASE" >/dev/null || return
	for fields in ab cd; do
		document=$(result "$table" rounds | cut -d ' ' -f 2)
		seen=$(context_of "$table" rounds)
		kv released b put "$table" rounds "$(jq -c ".${fields:0:1} += 1" <<<"$document")" --context "$seen" >/dev/null || return
		kv today c put "$table" rounds "$(jq -c ".${fields:1:1} += 1" <<<"$document")" --context "$seen" >/dev/null || return
	done
	result "$table" rounds
	kv released a del "$table" rounds >/dev/null 2>&1
}

# merges_as RESULT TABLE...: two rounds have that result.
merges_as() {
	local table have
	for table in "${@:2}"; do
		have=$(two_rounds "$table") || fail "$table: an edit is refused"
		[[ $have == "$1" ]] || fail "$table: two rounds of edits give $have, want $1"
	done
}

# note_released_result: what the release makes of two rounds, which is what the mode siblings has to give.
note_released_result() {
	SIBLINGS_RESULT=$(two_rounds docs)
	[[ $SIBLINGS_RESULT != "$ALL_EDITS" ]] || fail "two rounds of edits do not tell the merge modes apart"
}

# has_mode MODE TABLE...: all upgraded nodes report it.
has_mode() {
	local node table
	for node in "${UPGRADED[@]}"; do
		for table in "${@:2}"; do
			[[ $(kv today "$node" table info "$table" --output json | jq -r .active.merge) == "$1" ]] || return 1
		done
	done
}

released_python() { PYTHONPATH=$WORK/source/clients/python/src python3 "$@"; }

# edit KEY OPTIONS...: edit a document with the Python client of the release; see edit.py.
edit() { released_python scripts/upgrade/edit.py "$WORK/addresses" docs "$@"; }

is_refused_for_old_members() {
	local ended=0 message
	message=$(kv today a "$@" 2>&1) || ended=$?
	[[ $ended == 4 && $message == *'not all members understand'* ]] || fail "$* exits with $ended in a mixed cluster: $message"
}

merges_while_mixed() {
	local answer
	answer=$(curl -s --max-time 60 -X PUT -d '{"handler":"json-merge","merge":"three-way"}' "http://${HTTP[a]}/v1/tables/early")
	[[ $(jq -r .code <<<"$answer") == old_members ]] || fail "a three-way table is not refused with old_members: $answer"
	is_refused_for_old_members table create early --handler json-merge --merge three-way
	is_refused_for_old_members table alter docs --merge three-way
	is_refused_for_old_members plugin activate profiles fields --merge three-way
	[[ $(code kv today a table info early) != 0 ]] || fail "a three-way table was refused, but exists"
	ok "--merge three-way is refused while a member is old"

	kv today a table create omitted --handler json-merge --storage disk >/dev/null
	await 30 "without --merge, new and existing tables have the mode siblings" has_mode siblings omitted carts docs profiles
	merges_as "$SIBLINGS_RESULT" omitted docs
	ok "they merge as in the release"
}

await_switch() { await 60 "json-merge tables become three-way by themselves" has_mode three-way carts docs drafts notes omitted; }

# put_with_old_context NODE KEY VALUE
put_with_old_context() {
	kv released "$1" put docs "$2" "$3" --context "${OLD_CONTEXTS[$2]}" >/dev/null || fail "the release's context of the key $2 is refused"
}

old_contexts_work() {
	put_with_old_context b current '{"a":1,"b":1,"c":0,"d":0}'
	put_with_old_context c current '{"a":0,"b":0,"c":1,"d":1}'
	[[ $(result docs current) == "$ALL_EDITS" ]] || fail "two edits with a context of the release do not merge"

	put_with_old_context b conflict "$BASE"
	[[ $(result docs conflict) == "single $BASE" ]] || fail "a context of the release does not end its conflict"

	put_with_old_context b absent "$BASE"
	[[ $(result docs absent) == "single $BASE" ]] || fail "a context of the release does not create its key"

	# The base of this write is gone, so the key may stay unresolved, but both edits must be there.
	put_with_old_context b overwritten '{"a":0,"b":1,"c":0,"d":0}'
	[[ $(kv released a get docs overwritten --siblings --output json | jq -c '[.siblings[].value | fromjson | .a, .b] | add') == 2 ]] ||
		fail "a write with an outdated context of the release replaces an edit that it has not seen"
	ok "contexts of the release are accepted"
}

# old_updates_work: the release's `update` sends an idempotency key, but does not know stale_context. It must still end a conflict
# that the release has left, and one that has no base.
old_updates_work() {
	local key
	for key in updated overwritten; do
		result docs "$key" >/dev/null # update does not wait for the handler
		released_python -c 'import sys, kvnode; kvnode.Client(sys.argv[1]).table("docs").update(sys.argv[2], lambda _: "{}")' \
			"${HTTP[a]}" "$key" || fail "the release's update of the key $key is refused"
		[[ $(result docs "$key") == "single {}" ]] || fail "the release's update does not end the conflict of the key $key"
	done
	ok "the release's update ends conflicts"
}

merges_after_upgrade() {
	local edits
	await 30 "open conflicts show the same values and verdicts after the switch" same_everywhere
	merges_as "$ALL_EDITS" docs omitted
	ok "two rounds of concurrent edits merge without loss"
	old_contexts_work
	old_updates_work
	edits=$(edit strict --edits 20) || fail "the Python client of the release loses an edit in a three-way table, or is refused"
	ok "$edits concurrent edits by the Python client of the release count exactly once"
	kv released a table create docs --handler json-merge --storage disk >/dev/null 2>&1 || fail "the release cannot create its table again"

	has_mode siblings profiles tags || fail "a table with another handler has changed its mode"
	merges_as "$SIBLINGS_RESULT" profiles
	ok "the table with a user's plugin merges as in the release"

	kv today b table alter drafts --merge siblings >/dev/null
	kv released c plugin rollback notes >/dev/null
	await 30 "'table alter --merge siblings' and 'plugin rollback' undo the switch" has_mode siblings drafts notes
	merges_as "$SIBLINGS_RESULT" drafts notes
}

# modes_are_kept: nodes look for handlers to upgrade when they start, so a restart would override a choice.
modes_are_kept() {
	merges_as "$SIBLINGS_RESULT" drafts notes
	has_mode siblings drafts notes profiles || fail "a table that was set to siblings has changed its mode"
	has_mode three-way carts docs omitted || fail "a three-way table has changed its mode"
	merges_as "$ALL_EDITS" docs
	ok "all tables have kept their merge modes"
}
