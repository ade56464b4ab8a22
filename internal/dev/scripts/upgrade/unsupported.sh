#!/usr/bin/env bash
# A node from before 0.4.0 cannot share a cluster with today's. Whichever of them joins the other must stop, and the operator must be
# told to upgrade to 0.4.0 first.
#
# Usage: internal/dev/scripts/upgrade/unsupported.sh
# KVNODE names today's binary; by default it is built. KEEP=1 leaves the nodes' logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/upgrade/build.sh

has_exited() { ! quietly kill -0 "${PIDS[$1]}"; }

# is_refused PROGRAM MEMBER_PROGRAM: a node of the first program joins a cluster of the second. That has two members.
is_refused() {
	local joiner=$1-joiner member=$2-member second=$2-second code=0
	KVNODE=$WORK/$2 start_node "$member"
	await 30 "$member listens" has_started "$member"
	await 30 "$member creates a table" quietly kv "$member" table create notes
	KVNODE=$WORK/$2 start_node "$second" --join "${ROUTE[$member]}"
	await 30 "$second listens" has_started "$second"
	await 30 "$second has the table" quietly kv "$second" put notes k v
	KVNODE=$WORK/$1 start_node "$joiner" --join "${ROUTE[$member]}"
	await 90 "$joiner stops" has_exited "$joiner"
	wait "${PIDS[$joiner]}" || code=$?
	unset "PIDS[$joiner]"
	((code == 4)) || fail "$joiner exits with code $code, want 4"
	grep -q 'to 0\.4\.0 first' "$WORK/$joiner.log" || fail "$joiner does not advise an upgrade to 0.4.0"
	quietly kv "$member" put notes k v || fail "$member no longer accepts writes"
	ok "$joiner advises an upgrade to 0.4.0, and $member keeps serving"
	kill_nodes "$member" "$second"
}

need go git tar
make_work_dir
build 8225b047 # 0.3.0
is_refused today released
is_refused released today
