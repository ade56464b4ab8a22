#!/usr/bin/env bash
# Upgrades a web application: its three nodes, which have end users and a schema, and its pages, which have pending writes in the
# release's IndexedDB database. browser.test.js has the steps, and spaces.test.js has those for spaces.
# In rules.test.js, a page and a device of the release meet a plugin with rules of its own. In typing.test.js,
# such a page types beside today's.
#
# Usage: internal/dev/scripts/upgrade/browser.sh     upgrade from the release in testdata/released/COMMIT
# KVNODE names today's binary; by default it is built. CHROMIUM names the browser.
set -euo pipefail
cd "$(dirname "$0")/../../../.."
# shellcheck source=../lib.sh
source internal/dev/scripts/lib.sh
source internal/dev/scripts/upgrade/build.sh

# pack SOURCE NAME: unpack the JavaScript client into WORK/package/NAME, as a user would install it.
pack() {
	local folder=$WORK/package/$2
	mkdir -p "$folder"
	check "pack the JavaScript client: $2" npm pack --pack-destination "$folder" "$1/clients/javascript"
	tar -x -C "$folder" --strip-components 1 -f "$folder"/kvnode-*.tgz
}

# run_tests FILE
run_tests() { PACKAGE_DIR=$WORK BROWSER=$(command -v "$CHROMIUM") node --test --test-timeout 900000 "$1"; }

need go git tar node npm "${CHROMIUM:=chromium}"
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false npm_config_prefer_offline=true
make_work_dir
build "$(cat testdata/released/COMMIT)"
pack "$WORK/source" released
pack . today
[[ clients/browsers/node_modules/.package-lock.json -nt clients/browsers/package-lock.json ]] ||
	check "install Puppeteer" npm ci --prefix clients/browsers --ignore-scripts

export WORK
run_tests internal/dev/scripts/upgrade/browser.test.js
run_tests internal/dev/scripts/upgrade/spaces.test.js
run_tests internal/dev/scripts/upgrade/rules.test.js
run_tests internal/dev/scripts/upgrade/typing.test.js
ok "a web application is upgraded from $RELEASED"
