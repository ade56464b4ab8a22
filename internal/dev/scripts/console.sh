#!/usr/bin/env bash
# Checks the web console, in headless Chromium against real nodes.
#
# Usage: internal/dev/scripts/console.sh                   the tests
#        internal/dev/scripts/console.sh picture           takes docs/images/conflict.png again
#        internal/dev/scripts/console.sh screenshots DIR   every view, in both themes and in a narrow window
#        internal/dev/scripts/console.sh scale             times the views with a million keys and 100,000 conflicts
#
# KVNODE names a binary to test; by default one is built. CHROMIUM names the browser. With FROM_DISK=1,
# the browser gets the console's scripts and styles from the working tree instead of from the binary.
set -euo pipefail
[[ ${1:-} != screenshots ]] || { mkdir -p "${2:?name a directory}" && PICTURES=$(realpath "$2"); }
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

need node npm redis-cli "${CHROMIUM:=chromium}"
CHROMIUM=$(command -v "$CHROMIUM")
make_work_dir
use_kvnode
export CHROMIUM

cd internal/server/console
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts --no-audit --no-fund

case ${1:-check} in
check)
	# The timeout applies to a whole file. Each step has its own, in harness.js.
	node --test --test-concurrency 2 --test-timeout 900000 test/*.test.js
	ok "tests"
	;;
picture | scale) node "test/$1.js" ;;
screenshots) node test/screenshots.js "$PICTURES" ;;
*) fail "unknown argument $1: use picture, screenshots or scale" ;;
esac
