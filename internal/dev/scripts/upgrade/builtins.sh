# The steps of internal/dev/scripts/upgrade.sh for the modules of the built-in handlers, which a release may or may not change.
# shellcheck shell=bash

# active NODE TABLE FILTER: print something of the table's active handler.
active() { kv today "$1" table info "$2" --output json | jq -rc ".active | $3"; }

# runs_module NODE TABLE FILE
runs_module() { [[ $(active "$1" "$2" .sha256) == $(sha256sum <"$3" | cut -d ' ' -f 1) ]]; }

# builtins_while_mixed: no table has used the handler counter before, so the upgraded node a installs it.
builtins_while_mixed() {
	kv today a table create tallies --handler counter --storage disk >/dev/null
	runs_module a tallies "$WORK/source/plugins/examples/pncounter/pncounter.wasm" || fail "an upgraded node does not install the release's built-in handler"
	ok "while a member is old, a new table gets the release's built-in handler"
}

has_current_builtins() {
	local pair example
	for pair in tallies:pncounter docs:jsonmerge pages:textmerge tags:union counts:max; do
		example=${pair#*:}
		runs_module a "${pair%:*}" "plugins/examples/$example/$example.wasm" || return 1
	done
}

builtins_after_upgrade() {
	await 60 "all built-in handlers have today's modules" has_current_builtins
	runs_module a profiles "$WORK/source/plugins/examples/jsonmerge/jsonmerge.wasm" || fail "a user's plugin is replaced"
}
