#!/usr/bin/env bash
# Checks the logins of end users, with a real OpenID Connect server on loopback, real nodes, all clients and Chromium.
#
# Usage: internal/dev/scripts/end-users.sh
#
# KVNODE names a binary to test; by default one is built. CHROMIUM names the browser, and PYTHON the interpreter.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

need node npm "${PYTHON:=python3}" "${CHROMIUM:=chromium}"
CHROMIUM=$(command -v "$CHROMIUM")
make_work_dir
use_kvnode
export CHROMIUM PYTHON WORK

cd internal/dev/scripts/end-users
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts --no-audit --no-fund
node --test --test-concurrency 1 --test-timeout 280000 ./*.test.js
ok "end users"
