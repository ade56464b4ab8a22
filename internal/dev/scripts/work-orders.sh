#!/usr/bin/env bash
# Builds both versions of the application of docs/start/business-app.md, and plays clients/browsers/work-orders/story.test.js.
#
# SEED (1) chooses the edits and the faults; .ci/run sets it. ROUNDS (12) is the number of faults.
# KVNODE names a binary to test; by default one is built.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

# make_first_version FOLDER: take the example back to the time before its shape went up.
make_first_version() {
	sed -i '/^export const shape/,$d; s/\blabor\b/minutes/g' "$1/model.js" "$1/back-end.js"
	sed -i '/^export { shape/d; s|, "/labor": "sum"||' "$1/orders.js"
	cat >>"$1/model.js" <<-'END'
		export function read(doc) {
		  if (doc.shape) throw new Error("This page is out of date. Please reload it.");
		  return doc;
		}
	END
}

build_version() {
	local folder=$WORK/project/$1
	in_project project "$KVNODE" plugin new orders "$1" --lang javascript --rules
	cp clients/javascript/examples/work-orders/*.js "$folder"
	rm "$folder/orders.test.mjs"
	cp clients/javascript/examples/work-orders/fixtures.json "$folder"
	[[ $1 != v1 ]] || { make_first_version "$folder" && echo '[]' >"$folder/fixtures.json"; }
	in_project "project/$1" "$KVNODE" plugin build
}

need node npm chromium
make_work_dir
use_kvnode
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false npm_config_prefer_offline=true

check "pack the JavaScript client" npm pack --pack-destination "$WORK" ./clients/javascript
tar -x -C "$WORK" -f "$WORK"/kvnode-*.tgz
mkdir -p "$WORK/project/node_modules"
ln -s ../../package "$WORK/project/node_modules/kvnode"
build_version v1
build_version v2
in_project project/v2 "$KVNODE" plugin test
in_project project/v2 "$KVNODE" plugin check
ok "the plugin passes its fixtures and its checks"

cd clients/browsers
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts
BROWSER=$(command -v chromium) PACKAGE_DIR=$WORK node --test --test-force-exit --test-timeout 900000 work-orders/story.test.js
ok "the story of the work orders"
