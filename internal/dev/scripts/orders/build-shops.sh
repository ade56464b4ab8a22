#!/usr/bin/env bash
# Builds the shop's plugin in testdata/shop for the benchmarks, as FOLDER/LANGUAGE.wasm.
#
# Usage: internal/dev/scripts/orders/build-shops.sh FOLDER LANGUAGE...     toolchains.sh installs the tools
# KVNODE names the binary that builds them; by default one is built.
set -euo pipefail
folder=$(realpath "$1")
cd "$(dirname "$0")/../../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

make_work_dir
use_kvnode
use_debian_crates
for language in "${@:2}"; do
	build_shop "$language"
	cp "$WORK/$language/shop.wasm" "$folder/$language.wasm"
done
