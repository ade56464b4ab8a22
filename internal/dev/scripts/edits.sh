#!/usr/bin/env bash
# Lets 16 clients edit three JSON documents and a sum on three real nodes, which are killed, frozen and cut off from each other.
#
# Four clients each use Go, Python, JavaScript and curl. The torture test runs the nodes, chooses the edits, and checks after each episode
# of faults that all nodes agree, that no key is unresolved, and that every edit has counted as its client was told: an acknowledged one
# exactly once, a refused one never, and any other at most once. The Go clients are part of it; the others are in internal/dev/scripts/edits, and
# cli/internal/torture/internal/editcheck describes their protocol. The tables are on disk, so no acknowledged edit may be lost.
#
# Usage: internal/dev/scripts/edits.sh [FLAG...]
# The flags go to "kvnode torture", such as --seed 7, or --merge siblings to see the check fail.
# MINUTES (10) is the duration. KVNODE names a binary to test; by default one is built. PYTHON (python3) must be 3.11 or later.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly PYTHON=${PYTHON:-python3} LANGUAGES=(Go Python JavaScript curl)
need node curl jq "$PYTHON"
make_work_dir
use_kvnode
export PYTHONPATH=$PWD/clients/python/src PYTHONDONTWRITEBYTECODE=1

# Clients take the nodes in turn, so each language starts at every node.
editors=()
for command in "$PYTHON internal/dev/scripts/edits/editor.py" "node internal/dev/scripts/edits/editor.mjs" "bash internal/dev/scripts/edits/editor.sh"; do
	for _ in 1 2 3 4; do editors+=(--editor "$command"); done
done
"$KVNODE" torture --real --nodes 3 --clients 1 --storage disk --faults kill,stop,cut,split --minutes "${MINUTES:-10}" "${editors[@]}" "$@" |
	tee "$WORK/report" || fail "every edit counts exactly once"
for language in "${LANGUAGES[@]}"; do
	grep -q "^edits: acknowledged, $language " "$WORK/report" || fail "no edit in $language was acknowledged"
done
ok "every edit counts exactly once on every node, and no key is unresolved"
