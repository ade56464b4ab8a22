# The steps of internal/dev/scripts/upgrade.sh for three-way tables. The release leaves open conflicts in lists and pages, which nobody writes
# afterwards. docs is edited throughout.
# shellcheck shell=bash

readonly -a THREE_WAY_TABLES=(lists pages)
readonly RULES='{"/n":"sum","/best":"max","/owner":"manual"}'
declare -A OLD_CONTEXTS=()

# context_of TABLE KEY: an absent key has a context too, which only the HTTP API shows.
context_of() { curl -s -o /dev/null -w '%header{Kvnode-Context}' "http://${HTTP[a]}/v1/tables/$1/keys/$2"; }

prepare_merges() {
	local table key
	for table in docs lists; do kv released a table create "$table" --handler json-merge --handler-config "$RULES" --storage disk; done
	kv released a table create pages --handler text-merge --storage disk
	fork lists merged '{"n":10,"best":1,"items":["milk"]}' '{"n":11,"best":3,"items":["milk","eggs"]}' '{"n":11,"best":2,"items":["milk","tea"]}'
	fork pages merged $'a\nb\nc' $'A\nb\nc' $'a\nb\nC'
	for table in docs lists; do fork "$table" failed '{"owner":"anna"}' '{"owner":"bob"}' '{"owner":"cleo"}'; done

	fork docs conflict '{"n":10}' '{"n":11}' '{"n":11}'
	kv released a put docs current '{"n":10}'
	kv released a put docs overwritten '{"a":0,"b":0}'
	for key in conflict current overwritten absent; do OLD_CONTEXTS[$key]=$(context_of docs "$key"); done
	kv released a put docs overwritten '{"a":1,"b":0}'
}

# has_result NODE TABLE KEY RESULT: the key has that state and value.
has_result() { [[ $(kv released "$1" get "$2" "$3" --output json 2>/dev/null | jq -r '"\(.state) \(.value)"') == "$4" ]]; }

# has_sum TABLE KEY LEAST [MOST]: at all nodes, the member n of the document has that value, or is within those bounds.
has_sum() {
	local node n
	for node in a b c; do
		n=$(kv released "$node" get "$1" "$2" --output json | jq -e 'select(.state | IN("single", "resolved")) | .value | fromjson | .n') || return 1
		echo "$node has $n in $1 $2, want $3${4:+ to $4}" >"$WORK/sum.log"
		(($3 <= n && n <= ${4:-$3})) || return 1
	done
}

has_released_merges() {
	has_result a lists merged 'resolved {"n":12,"best":3,"items":["milk","eggs","tea"]}' &&
		has_result a lists failed 'failed {"owner":"cleo"}' &&
		has_result a pages merged $'resolved A\nb\nC'
}

# merged_values PROGRAM NODE: what a backup keeps of these tables. It has only the result of a resolved key.
merged_values() {
	local table
	for table in "${THREE_WAY_TABLES[@]}"; do
		kv "$1" "$2" scan "$table" --output json 2>/dev/null | jq -c '[.key, .value]' | sort
	done
	for table in "${THREE_WAY_TABLES[@]}" carts profiles; do
		kv "$1" "$2" table info "$table" --output json
	done | jq -c '.active | [.plugin, .merge, .config]'
}

# open_merges PROGRAM NODE: the states and siblings of their keys.
open_merges() {
	{
		kv "$1" "$2" get lists merged --siblings --output json
		kv "$1" "$2" get lists failed --siblings --output json
		kv "$1" "$2" get pages merged --siblings --output json
	} 2>/dev/null | jq -c '[.state, .value, [.siblings[].value]]'
}

# concurrent_edits KEY: in each of two rounds, all nodes get an edit of the same value, so the second round edits a merge.
concurrent_edits() {
	local key=$1 n seen node
	kv released a put docs "$key" '{"n":0}' >/dev/null
	for n in 0 3; do
		seen=$(context_of docs "$key")
		for node in a b c; do kv released "$node" put docs "$key" "{\"n\":$((n + 1))}" --context "$seen" >/dev/null; done
		await 30 "concurrent edits at all nodes add up to $((n + 3))" has_sum docs "$key" $((n + 3))
	done
}

# put_with_old_context NODE KEY VALUE
put_with_old_context() {
	kv released "$1" put docs "$2" "$3" --context "${OLD_CONTEXTS[$2]}" >/dev/null || fail "the release's context of the key $2 is refused"
}

merges_after_upgrade() {
	local id
	put_with_old_context b current '{"n":11}'
	put_with_old_context c current '{"n":11}'
	await 30 "two edits with a context of the release merge" has_sum docs current 12

	# Both clients have read 12, which is the merge of two edits that the release has recorded.
	put_with_old_context b conflict '{"n":13}'
	put_with_old_context c conflict '{"n":14}'
	await 30 "so do two edits of a conflict that the release has left open" has_sum docs conflict 15

	put_with_old_context b absent '{"n":1}'
	await 30 "a context of the release creates its key" has_result a docs absent 'single {"n":1}'

	# The base of this write is gone. Version 0.1.0 would accept it, and leave the key failed.
	[[ $(code kv released b put docs overwritten '{"a":0,"b":1}' --context "${OLD_CONTEXTS[overwritten]}") == 4 ]] ||
		fail "a write with an outdated context of the release is not refused as a conflict"
	printf '{"a":0,"b":0}' | kv today b put docs overwritten '{"a":0,"b":1}' --context "${OLD_CONTEXTS[overwritten]}" --base-file - >/dev/null ||
		fail "a save with an outdated context of the release is refused"
	await 30 "an outdated context of the release is merged only with its base" has_result a docs overwritten 'resolved {"a":1,"b":1}'

	id=$(kv released b conflict ls --open --table docs --key failed --output json | jq -r '.[0].id')
	kv released b conflict resolve "$id" --value '{"owner":"dora"}' >/dev/null
	await 30 "a conflict that the release could not merge is resolved by hand" has_result a docs failed 'single {"owner":"dora"}'
}
