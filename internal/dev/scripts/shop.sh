#!/usr/bin/env bash
# Builds the shop's plugin in testdata/shop, and lets people edit orders at three real nodes, at a device and in Chromium,
# which are cut off at times. Every total must be right, no merge may cancel a shipped order, each edit must count once, and
# the newer change of a field must win. Last, the same run must find wrong totals and statuses under json-merge alone.
#
# Usage: internal/dev/scripts/shop.sh [LANGUAGE...]     typescript, go and rust by default; the step "shop" in .ci/steps.yaml installs the tools
# EPISODES is the length of each run, in thousands of saves: by default 8 for TypeScript, and 3 for the others.
# SEED (1) chooses the edits and the times offline; .ci/run sets it. KVNODE names a binary to test; by default one is built.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

# torture HANDLER EPISODES [FLAG...]
torture() {
	"$KVNODE" torture --real --forms --nodes 3 --devices 1 --storage disk --seed "${SEED:-1}" \
		--shop "$1" --episodes "$2" --browser "node internal/dev/scripts/forms/browser.mjs" "${@:3}"
}

check_shop() {
	local episodes=3 client
	[[ $1 != typescript ]] || episodes=8
	build_shop "$1"
	check "the page decides the checks of the shop in $1 like a node" env SHOP_PLUGINS="$WORK/$1/shop.wasm" \
		node --test --test-name-pattern '^the shop' clients/javascript/test/offline-checks.test.js
	torture "$WORK/$1/shop.wasm" "${EPISODES:-$episodes}" | tee "$WORK/report" || fail "the shop in $1 merges every order correctly"
	# A client that cannot run the plugin shows each value as it was saved, which passes every check.
	for client in "a device" "the browser"; do
		grep -q "^offline saves merged by $client " "$WORK/report" || fail "$client has not run the shop in $1"
	done
	ok "the shop in $1 merges every order correctly"
}

# The run has the shop's built-in rules, so only the two functions are missing.
check_json_merge_fails() {
	local report=$WORK/json-merge.json what count
	if TMPDIR=$WORK torture json-merge 1 --output json >"$report" 2>"$WORK/json-merge.log"; then
		fail "the run passes without the shop's plugin"
	fi
	for what in totals statuses; do
		count=$(jq -e ".counts[\"orders: wrong $what\"] | select(. > 0)" "$report") || fail "json-merge alone gives no wrong $what"
		ok "json-merge alone gives $count wrong $what"
	done
}

(($# > 0)) || set -- typescript go rust
need node npm jq chromium
make_work_dir
use_kvnode
use_debian_crates
node clients/javascript/pack-handlers.js
BROWSER=$(command -v chromium)
export BROWSER
[[ clients/browsers/node_modules/.package-lock.json -nt clients/browsers/package-lock.json ]] ||
	npm ci --prefix clients/browsers --prefer-offline --ignore-scripts --no-audit --no-fund

for language; do check_shop "$language"; done
check_json_merge_fails
