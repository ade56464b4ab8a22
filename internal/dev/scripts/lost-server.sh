#!/usr/bin/env bash
# Loses a server again and again while people work in Chromium, and restores it from a continuous backup in SeaweedFS.
# Everything listens on loopback, and none of your AWS variables or files is used.
#
# Usage: internal/dev/scripts/lost-server.sh [PATTERN]     after internal/dev/scripts/toolchains.sh seaweedfs; PATTERN selects scenarios by their names
#
# KVNODE names a binary to test; by default one is built. CHROMIUM and WEED name the other programs. SEED chooses the faults.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

need age-keygen curl node npm "${CHROMIUM:=chromium}"
CHROMIUM=$(command -v "$CHROMIUM")
use_seaweedfs
make_work_dir
use_kvnode
export CHROMIUM WORK SEED=${SEED:-1} TIMEOUT_MS=240000
echo "SEED=$SEED"

node clients/javascript/pack-handlers.js
cd internal/dev/scripts/end-users
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts --no-audit --no-fund
node --test-name-pattern "${1:-.}" lost-server/scenarios.js
ok "lost server"
