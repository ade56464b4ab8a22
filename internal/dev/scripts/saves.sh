#!/usr/bin/env bash
# Lets people keep forms open while three real nodes and a device are killed, restarted and cut off from each other, and then save them.
#
# They use Go, Python, JavaScript and curl, at the nodes and at the device, beside the ordinary edits of internal/dev/scripts/edits.sh. They also
# save the entries that earlier saves have returned, and repeat saves that were acknowledged or whose answer was lost. Curl does so with
# and without Kvnode-Retry, and also as plain puts. Every save must count exactly once, and no read may find a key failed. A fault may
# delay a save, which the report counts, but it must succeed after healing. After a violation, torture.log has every read and save.
#
# Usage: internal/dev/scripts/saves.sh [FLAG...]
# The flags go to "kvnode torture", such as --seed 7.
# MINUTES (2) is the duration, which is extended until each kind of fault has occurred. KVNODE and PYTHON are as in internal/dev/scripts/edits.sh.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly PYTHON=${PYTHON:-python3} FAULTS=(kill leave power split)
need node curl jq "$PYTHON"
make_work_dir
use_kvnode
export PYTHONPATH=$PWD/clients/python/src PYTHONDONTWRITEBYTECODE=1

# expect COUNT: the report must have this count of edits, or the run has proved too little.
expect() { grep -Eq "^edits: $1 +[1-9]" "$WORK/report" || fail "the run has no $1"; }

editors=()
for command in "$PYTHON internal/dev/scripts/edits/editor.py" "node internal/dev/scripts/edits/editor.mjs" "bash internal/dev/scripts/edits/editor.sh"; do
	editors+=(--editor "$command" --editor "$command")
done
"$KVNODE" torture --real --saves --nodes 3 --devices 1 --clients 1 --storage disk --faults "$(IFS=, && echo "${FAULTS[*]}")" \
	--minutes "${MINUTES:-2}" "${editors[@]}" "$@" | tee "$WORK/report" || fail "every save counts exactly once"
for language in Go Python JavaScript curl; do
	expect "acknowledged, saves in $language"
	expect "acknowledged, saves in $language at a device"
done
for fault in "${FAULTS[@]}"; do expect "saves held across $fault"; done
for request in {save,put}" "{with,without}; do expect "repetitions in curl, $request Kvnode-Retry"; done
expect "saves of a merged value"
expect "saves of the result of a save"
ok "every save counts exactly once, none is refused, and no key is failed"
