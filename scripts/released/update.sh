#!/usr/bin/env bash
# Makes a commit the release that later ones stay compatible with: writes its public names to testdata/released.
# scripts/upgrade.sh then starts from that commit, and check.sh looks for its names.
#
# Usage: scripts/released/update.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=../lib.sh
. scripts/lib.sh

(($# == 1)) || fail "usage: scripts/released/update.sh COMMIT"
need git go node npm python3
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
readonly SOURCE=$WORK/source NAMES=$WORK/names
mkdir -p "$SOURCE" "$NAMES/guest"

git rev-parse --short=8 --verify "$1^{commit}" >"$NAMES/COMMIT"
git archive "$1" | tar -x -C "$SOURCE"

go build -o "$WORK/released" ./scripts/released
"$WORK/released" "$SOURCE" >"$NAMES/names.go"
# The SDK exports more names when it is compiled into a plugin.
GOOS=wasip1 GOARCH=wasm "$WORK/released" -packages ./plugins/sdk/... "$SOURCE" >"$NAMES/guest/names.go"

PYTHONPATH=$SOURCE/clients/python/src python3 scripts/released/python.py >"$NAMES/python.txt"

check "install TypeScript" npm ci --prefix "$SOURCE/clients/javascript" --prefer-offline --ignore-scripts
node scripts/released/javascript.mjs "$SOURCE/clients/javascript" >"$NAMES/javascript.txt"

cp -r "$NAMES/." testdata/released
ok "testdata/released has the names of $1"
