#!/usr/bin/env bash
# Builds the plugin that upgrades documents in each language of testdata/shapes, and takes it through its tools and a node.
#
# Usage: internal/dev/scripts/shapes.sh [LANGUAGE...]     the step "shapes" in .ci/steps.yaml installs the tools
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the projects behind. The node takes PORT (24150) and the next one.
set -euo pipefail
cd "$(dirname "$0")/../../.."

source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

# test_node LANGUAGE: save the two versions of the first fixture from its base.
test_node() {
	local context value
	in_project . kv n1 table create "$1" --documents
	in_project "$1" kv n1 plugin install --activate "$1"
	in_project . kv n1 put "$1" k "$(jq --compact-output 'first.base.value.json' testdata/shapes/fixtures.json)"
	context=$(kv n1 get "$1" k --output json | jq --raw-output .context)
	while read -r value; do
		in_project . kv n1 put "$1" k "$value" --context "$context"
	done < <(jq --compact-output 'first.versions[].value.json' testdata/shapes/fixtures.json)
	jq --exit-status --argjson got "$(kv n1 get "$1" k 2>/dev/null)" 'first.want.value.json == $got' testdata/shapes/fixtures.json >/dev/null ||
		fail "$1: the node has merged $(kv n1 get "$1" k)"
	[[ $(kv n1 plugin show orders --output json | jq '[.. | .shape? // empty] | last') == 2 ]] || fail "$1: plugin show lacks the shape"
	[[ $(kv n1 plugin rollback "$1" 2>&1) == *--force* ]] || fail "$1: a rollback to json-merge is not refused"
	in_project . kv n1 plugin rollback "$1" --force
	ok "$1: a node merges an edit of the earlier shape, and rolls back only by force"
}

(($# > 0)) || set -- typescript go rust
need jq node
make_work_dir
use_kvnode
use_debian_crates
blocks docs/guides/schemas.md "Rename a field, or change its type" ts | diff - testdata/shapes/typescript/orders.ts ||
	fail "the plugin in docs/guides/schemas.md is not that of testdata/shapes"
assign_ports "${PORT:-24150}" n1
start_node n1 --data "$WORK/n1"
await 60 "the node starts" has_started n1
for language; do
	in_project . "$KVNODE" plugin new orders "$language" --lang "$language" --rules
	cp -r "testdata/shapes/$language/." testdata/shapes/fixtures.json "$WORK/$language"
	in_project "$language" "$KVNODE" plugin build
	in_project "$language" "$KVNODE" plugin test
	in_project "$language" "$KVNODE" plugin check
	ok "$language: the module passes its fixtures and its check"
	test_node "$language"
done
