#!/usr/bin/env bash
# Makes a commit the latest release: writes its public names to testdata/released.
# internal/dev/scripts/upgrade.sh then starts from that commit, and check.sh looks for its names.
#
# Usage: internal/dev/scripts/released/update.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/../../../.."
# shellcheck source=../lib.sh
. internal/dev/scripts/lib.sh

(($# == 1)) || fail "usage: internal/dev/scripts/released/update.sh COMMIT"
need git go node npm python3
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
readonly SOURCE=$WORK/source NAMES=$WORK/names
mkdir "$SOURCE" "$NAMES"

git rev-parse --short=8 --verify "$1^{commit}" >"$NAMES/COMMIT"
git archive "$1" | tar -x -C "$SOURCE"

go build -o "$WORK/released" ./internal/dev/scripts/released
"$WORK/released" -module "$SOURCE" . ./kv ./rest ./readreplica ./plugins/abi ./plugins/examples >"$NAMES/go.txt"
# These types are in the signatures of the promised packages.
"$WORK/released" -module "$SOURCE" ./bus ./clock | grep -E '^(bus\.Config|clock\.(Actor|Dot|Timestamp))[ .]' >>"$NAMES/go.txt"
# The SDK exports more names when it is compiled into a plugin.
GOOS=wasip1 GOARCH=wasm "$WORK/released" -module "$SOURCE" ./plugins/sdk/... >"$NAMES/sdk.txt"

PYTHONPATH=$SOURCE/clients/python/src python3 internal/dev/scripts/released/python.py | LC_ALL=C sort -u >"$NAMES/python.txt"

check "install TypeScript" npm ci --prefix clients/javascript --prefer-offline --ignore-scripts
check "install the peers of the JavaScript client" npm ci --prefix "$SOURCE/clients/javascript" --prefer-offline --ignore-scripts
node internal/dev/scripts/released/javascript.mjs "$SOURCE/clients/javascript" | LC_ALL=C sort -u >"$NAMES/javascript.txt"

cp -r "$NAMES/." testdata/released
ok "testdata/released has the names of $1"
