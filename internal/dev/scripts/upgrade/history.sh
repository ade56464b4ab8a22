# The steps of internal/dev/scripts/upgrade.sh for history, which needs 0.3.0. Under each of several prefixes, the release gives a lamp a wrong
# price and then a colour, and deletes a sofa. Each stage of the upgrade undoes the price and the delete under its own prefix.
# shellcheck shell=bash

declare -A PRICE_EDITS=() SOFA_DELETES=()

# history_of PROGRAM NODE PREFIX: the edits of the lamp, the values before and after its wrong price, and the trash.
history_of() {
	kv "$1" "$2" history furniture "$3/lamp" --output json | jq -c '.edits[] | [.id, .kind, .time, .places]' &&
		kv "$1" "$2" history furniture "$3/lamp" "${PRICE_EDITS[$3]}" --output json | jq -c '[.base, .value]' &&
		kv "$1" "$2" trash furniture --prefix "$3/" --output json | jq -c '.keys[] | [.key, .id, .time]'
}

prepare_history() {
	local prefix
	kv released a table create furniture --documents --history "$LIFETIME" --storage disk
	for prefix in a b c stored; do
		kv released a put furniture "$prefix/lamp" '{"price":20,"colour":""}'
		kv released b put furniture "$prefix/lamp" '{"price":2,"colour":""}'
		kv released c put furniture "$prefix/lamp" '{"price":2,"colour":"red"}'
		kv released a put furniture "$prefix/sofa" '{"price":300}'
		kv released b del furniture "$prefix/sofa"
		PRICE_EDITS[$prefix]=$(kv released a history furniture "$prefix/lamp" --output json | jq -er '.edits[1].id')
		SOFA_DELETES[$prefix]=$(kv released a trash furniture --prefix "$prefix/" --output json | jq -er '.keys[0].id')
		history_of released a "$prefix" >"$WORK/history-$prefix"
	done
}

# same_history PREFIX
same_history() {
	local node
	for node in a b c; do
		history_of today "$node" "$1" >"$WORK/have" 2>&1 && matches "history-$1" || return 1
	done
}

# are_undone PREFIX...
are_undone() {
	local prefix node
	for prefix; do
		printf '%s\n' '{"price":20,"colour":"red"}' '{"price":300}' "4 edits, the last undoes ${PRICE_EDITS[$prefix]}" '0 in the trash' >"$WORK/undone"
		for node in a b c; do
			{
				kv released "$node" scan furniture --prefix "$prefix/" --output json | jq -rs 'sort_by(.key)[].value'
				kv released "$node" history furniture "$prefix/lamp" --output json | jq -r '.edits | "\(length) edits, the last undoes \(.[0].undoes)"'
				kv released "$node" trash furniture --prefix "$prefix/" --output json | jq -r '"\(.keys | length) in the trash"'
			} >"$WORK/have" 2>&1
			matches undone || return 1
		done
	done
}

# undo_old_edits PREFIX NODE OTHER
undo_old_edits() {
	local prefix=$1 node=$2 other=$3
	await 30 "all nodes list the history and the trash that the release has recorded" same_history "$prefix"
	check "$node undoes an edit from before the upgrade" \
		"$WORK/released" --addr "${HTTP[$node]}" undo furniture "$prefix/lamp" "${PRICE_EDITS[$prefix]}"
	check "$other brings a key back from the trash" \
		"$WORK/today" --addr "${HTTP[$other]}" undo furniture "$prefix/sofa" "${SOFA_DELETES[$prefix]}"
	await 30 "all nodes show both undos, and keep the later edit" are_undone "$prefix"
	[[ $(code kv today "$other" undo furniture "$prefix/lamp" "${PRICE_EDITS[$prefix]}") == 4 ]] ||
		fail "$other does not refuse to repeat an undo of $node"
}
