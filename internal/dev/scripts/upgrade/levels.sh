# The steps of internal/dev/scripts/upgrade.sh for the protocol level, which decides what features a cluster may use.
# shellcheck shell=bash

# own_level NODE: the level of the node's program.
own_level() { kv today "$1" cluster status --output json | jq -e '.members[] | select(.self) | .release'; }

# cluster_has_level LEVEL: each node reports it as the highest level that all members support.
cluster_has_level() {
	local node level
	for node in a b c; do
		level=$(kv today "$node" cluster status --output json | jq .release)
		echo "$node reports level $level, want $1" >"$WORK/level.log"
		[[ $level == "$1" ]] || return 1
	done
}

level_is_kept() { await 30 "while a member is old, the cluster stays at level $RELEASED_LEVEL" cluster_has_level "$RELEASED_LEVEL"; }

level_has_risen() {
	local level
	level=$(own_level a)
	((level > RELEASED_LEVEL)) || fail "today's level $level is not above the release's: raise engine.LatestRelease"
	await 30 "the cluster is at level $level" cluster_has_level "$level"
}
