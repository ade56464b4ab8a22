#!/usr/bin/env bash
# Makes a commit the latest release: adds its public names to those of the earlier releases in testdata/released.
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
mkdir "$SOURCE"
cp -r testdata/released "$NAMES"

# add_names FILE: merge the lines of the standard input into a sorted list.
add_names() {
	cat >>"$NAMES/$1"
	LC_ALL=C sort -u -o "$NAMES/$1" "$NAMES/$1"
	[[ -s $NAMES/$1 ]] || rm "$NAMES/$1"
}

commit=$(git rev-parse --short=8 --verify "$1^{commit}")
echo "$commit" >"$NAMES/COMMIT"
git archive "$1" | tar -x -C "$SOURCE"

go build -o "$WORK/released" ./scripts/released
"$WORK/released" -additions -module "$SOURCE" "$NAMES/go" | add_names "go/$commit.txt"
# The SDK exports more names when it is compiled into a plugin.
GOOS=wasip1 GOARCH=wasm "$WORK/released" -additions -module "$SOURCE" -packages ./plugins/sdk/... "$NAMES/guest" | add_names "guest/$commit.txt"

PYTHONPATH=$SOURCE/clients/python/src python3 scripts/released/python.py | add_names python.txt

check "install TypeScript" npm ci --prefix "$SOURCE/clients/javascript" --prefer-offline --ignore-scripts
node scripts/released/javascript.mjs "$SOURCE/clients/javascript" | add_names javascript.txt

cp -r "$NAMES/." testdata/released
ok "testdata/released has the names of $1"
