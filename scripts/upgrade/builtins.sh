# The steps of scripts/upgrade.sh that follow the built-in handlers to their new modules.
#
# lists and undone have json-merge, and a conflict in an array, which only the new module merges. tallies is created by an upgraded
# node while a member is old, with a built-in handler that no table has used before.
# shellcheck shell=bash

readonly NEWEST_LIST='resolved {"items":["milk","tea"]}' MERGED_LIST='resolved {"items":["milk","eggs","tea"]}'

sha_of() { gzip -cdf "$1" | sha256sum | cut -d ' ' -f 1; }

# active TABLE FILTER: print something of the table's active handler.
active() { kv today a table info "$1" --output json | jq -rc ".active | $2"; }

# runs_module TABLE FILE
runs_module() { [[ $(active "$1" .sha256) == $(sha_of "$2") ]]; }

# has_result RESULT TABLE
has_result() { [[ $(result "$2" k) == "$1" ]]; }

siblings_of() { kv released a get "$1" k --siblings --output json | jq -c '[.siblings[].value]'; }

prepare_builtins() {
	local table
	for table in lists undone; do
		kv released a table create "$table" --handler json-merge --storage disk
		fork "$table" k '{"items":["milk"]}' '{"items":["milk","eggs"]}' '{"items":["milk","tea"]}'
	done
	STORED_LIST=$(siblings_of lists)
}

builtins_while_mixed() {
	is_refused_for_old_members table create early --handler text-merge
	is_refused_for_old_members table create early --handler json-merge --handler-config '{"/n":"sum"}'
	is_refused_for_old_members table alter lists --handler-config '{"/items":"newest"}'
	is_refused_for_old_members plugin install early plugins/examples/max/max.wasm --fuel-per-byte 10
	is_refused_for_old_members plugin install early plugins/examples/max/max.wasm --memory-per-byte 10
	[[ $(kv today c table alter lists --handler-config '{}' 2>&1) == *'nothing was changed'* ]] || fail "a node of the release does not refuse a configuration"
	ok "text-merge, configurations and limits per byte are refused while a member is old"

	kv today a table create tallies --handler counter --storage disk >/dev/null
	runs_module tallies "$WORK/source/plugins/examples/pncounter/pncounter.wasm" || fail "an upgraded node does not install the release's built-in handler"
	[[ $(active tallies .limits) == '{}' ]] || fail "a module gets limits per byte while a member is old"
	has_result "$NEWEST_LIST" lists || fail "an array is merged while a member is old"
	ok "the built-in handlers are still those of the release"
}

is_rolled_back() {
	runs_module undone "$WORK/source/plugins/examples/document/document.wasm.gz" &&
		[[ $(active undone '[.merge, .limits]') == '["siblings",{"fuel":100000000}]' ]] && has_result "$NEWEST_LIST" undone
}

builtins_after_upgrade() {
	await 60 "an open conflict is resolved again by the new json-merge" has_result "$MERGED_LIST" lists
	[[ $(siblings_of lists) == "$STORED_LIST" ]] || fail "the upgrade has changed stored values"
	await 60 "the other built-in handlers get their new modules" runs_module tallies plugins/examples/pncounter/pncounter.wasm
	[[ $(active lists '.limits | [.fuel_per_byte, .memory_per_byte]') == '[1000,48]' ]] || fail "the new json-merge has no limits per byte"
	[[ $(active profiles .limits) == '{}' ]] || fail "the limits of a user's module have changed"

	kv today b table alter lists --handler-config '{"/items":"newest"}' >/dev/null
	await 30 "the rule newest gives the release's result" has_result "$NEWEST_LIST" lists
	await 60 "the second table is switched too" has_result "$MERGED_LIST" undone
	kv released c plugin rollback undone >/dev/null
	await 30 "a rollback restores the release's module, limits and mode" is_rolled_back

	kv today a table create pages --handler text-merge --storage disk >/dev/null
	fork pages k $'a\nb\nc' $'A\nb\nc' $'a\nb\nC'
	await 30 "text-merge merges lines" has_value a pages k $'A\nb\nC'
}

# builtins_are_kept: a restart overrides neither a rollback nor a configuration.
builtins_are_kept() {
	is_rolled_back || fail "a rollback is undone by a restart"
	has_result "$NEWEST_LIST" lists || fail "a configuration is lost in a restart"
	ok "a rollback and a configuration have survived a restart"
}

# own_name_is_kept starts again with an empty cluster of the release, in which a user's plugin is named text-merge.
own_name_is_kept() {
	local first=$WORK/source/plugins/examples/union/union.wasm second=$WORK/source/plugins/examples/max/max.wasm
	restart_all released remove_directories
	kv released a plugin install text-merge "$first" >/dev/null 2>&1
	kv released a table create before --handler text-merge --storage disk >/dev/null
	kv released a table create witness --handler json-merge --storage disk >/dev/null
	restart_all today
	await 60 "the built-in handlers of another cluster are replaced" has_mode three-way witness
	kv today a table create after --handler text-merge >/dev/null 2>&1
	if ! runs_module before "$first" || ! runs_module after "$first"; then fail "a user's plugin named text-merge is replaced"; fi
	kv today a plugin install text-merge "$second" >/dev/null 2>&1 || fail "a user's plugin named text-merge cannot get a new version"
	kv today a plugin activate before text-merge >/dev/null
	runs_module before "$second" || fail "the new version of a user's plugin named text-merge is not activated"
	ok "a user's plugin keeps the name text-merge"
}
