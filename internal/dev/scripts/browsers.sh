#!/usr/bin/env bash
# Tests kvnode/offline, the example board and the tutorial in real browsers, against real nodes.
#
# Usage: internal/dev/scripts/browsers.sh [TEST...]   all tests of clients/browsers, or some, such as faults
#        internal/dev/scripts/browsers.sh bench       the benchmark beside PouchDB, which needs COUCHDB (couchdb), such as conda-forge's
#        internal/dev/scripts/browsers.sh picture     takes docs/images/board.png again, with the font Inter
#
# KVNODE names a binary to test; by default one is built. BROWSERS (chromium firefox-esr) names the browsers, and
# EDITS (1000) is the size of the test "faults". With CASES, the test "handler" also takes the real merges in that folder.
# TYPING_SECONDS (60) is how long people type in each editor in the test "typing".
set -euo pipefail
[[ -z ${CASES:-} ]] || CASES=$(realpath "$CASES")
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

read -ra browsers <<<"${BROWSERS:-chromium firefox-esr}"
PATH=$PATH:/usr/sbin
need node npm nginx "${browsers[@]}"
make_work_dir
put_kvnode_on_path
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false npm_config_prefer_offline=true

# The pages get the package as a user would install it.
check "pack the JavaScript client" npm pack --pack-destination "$WORK" ./clients/javascript
tar -x -C "$WORK" -f "$WORK"/kvnode-*.tgz
export PACKAGE_DIR=$WORK

cd clients/browsers
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts

case ${1:-} in
bench)
	need "${COUCHDB:=couchdb}"
	COUCHDB=$(command -v "$COUCHDB") BROWSER=$(command -v "${browsers[0]}") node bench.js
	;;
picture) BROWSER=$(command -v "${browsers[0]}") node picture.js ;;
*)
	files=("${@/%/.test.js}")
	(($# > 0)) || files=(*.test.js)
	for browser in "${browsers[@]}"; do
		BROWSER=$(command -v "$browser") node --test --test-concurrency 1 --test-timeout 900000 "${files[@]}"
		ok "$browser"
	done
	;;
esac
