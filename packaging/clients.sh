#!/usr/bin/env bash
# Builds the JavaScript client's tarball or the Python client's wheel into a folder. Neither needs a compiler to install.
#
# Usage: packaging/clients.sh FOLDER javascript|python
# JavaScript needs npm. PYTHON (/usr/bin/python3) needs these Debian packages or their equivalents: python3-build python3-setuptools python3-wheel.
set -euo pipefail
OUT=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
source internal/dev/scripts/lib.sh

readonly OUT CLIENT=$2 PYTHON=${PYTHON:-/usr/bin/python3}
need git
make_work_dir
# A build leaves files behind, so it gets a copy. Packing takes the handlers from plugins.
git ls-files -z "clients/$CLIENT" plugins/examples/{jsonmerge,textmerge} | tar -c --null -T - | tar -x -C "$WORK"
cd "$WORK/clients/$CLIENT"
if [[ $CLIENT == javascript ]]; then
	need npm
	check "the JavaScript client" npm pack --pack-destination "$OUT"
else
	need "$PYTHON"
	check "the Python client" "$PYTHON" -m build --no-isolation --wheel --outdir "$OUT"
fi
