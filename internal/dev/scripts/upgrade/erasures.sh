# The steps of internal/dev/scripts/upgrade.sh for erasures, which refuse late edits since 0.3.0. The release writes the same keys under a prefix
# for each stage of the upgrade, and that stage erases them:
#
#   single          is erased by its name
#   team/present    is erased by its prefix
#   team/deleted    likewise, while it is in the trash
#   recreated       is erased by its name, and then created again
#   kept            is not erased
# shellcheck shell=bash

readonly -a ERASURE_STAGES=(before {down,upgraded}-{a,b,c})
readonly -a ERASED_KEYS=(single team/present team/deleted recreated)
readonly OLD_RECORD='{"name":"old"}' NEW_RECORD='{"name":"new"}'
declare -A ERASED_CONTEXTS=()

prepare_erasures() {
	local stage key
	kv released a table create customers --documents --history "$LIFETIME" --storage disk
	for stage in "${ERASURE_STAGES[@]}"; do
		kv released a put customers "$stage/kept" "$OLD_RECORD"
		for key in "${ERASED_KEYS[@]}"; do
			kv released a put customers "$stage/$key" "$OLD_RECORD"
			ERASED_CONTEXTS[$stage/$key]=$(context_of customers "$stage/$key")
		done
		kv released a del customers "$stage/team/deleted"
	done
	erase before b
	stay_erased before
}

# erase STAGE NODE
erase() {
	{
		kv released "$2" del customers "$1/single" "$1/recreated" --erase &&
			kv today "$2" del customers --prefix "$1/team/" --erase --yes &&
			kv released "$2" put customers "$1/recreated" "$NEW_RECORD"
	} >"$WORK/erase.log" 2>&1 || fail "$2 does not erase the keys of the stage $1"
}

# are_erased STAGE...: no node has the erased values in the table, the trash or the history.
are_erased() {
	local stage node
	for stage; do
		printf '%s\n' "$stage/kept $OLD_RECORD" "$stage/recreated $NEW_RECORD" '0 in the trash' '0 edits' >"$WORK/erased"
		for node in a b c; do
			{
				kv today "$node" scan customers --prefix "$stage/" --output json | jq -r '"\(.key) \(.value)"' | sort
				kv today "$node" trash customers --prefix "$stage/" --output json | jq -r '"\(.keys | length) in the trash"'
				kv today "$node" history customers "$stage/single" --output json | jq -r '"\(.edits | length) edits"'
			} >"$WORK/have" 2>&1
			matches erased || return 1
		done
	done
}

# refuses_late_edit NODE KEY: save a form that was opened before the erasure. That would bring back a key that is only deleted.
refuses_late_edit() {
	! printf %s "$OLD_RECORD" |
		kv released "$1" put customers "$2" '{"name":"late"}' --context "${ERASED_CONTEXTS[$2]}" --base-file - >"$WORK/late-edit.log" 2>&1 &&
		grep -q 'has been erased' "$WORK/late-edit.log"
}

# stay_erased STAGE...
stay_erased() {
	local stage node key
	await 30 "no node shows the keys that were erased: $*" are_erased "$@"
	for stage; do
		for node in a b c; do
			for key in "${ERASED_KEYS[@]}"; do
				refuses_late_edit "$node" "$stage/$key" || fail "$node does not refuse a late edit of $stage/$key as erased"
			done
		done
	done
	ok "all nodes refuse late edits of them"
}
