#!/bin/sh
# Builds the probes from their sources, with the SDKs as they are: build.sh [-o DIR]
# It replaces the committed ones, or with -o makes DIR/LANGUAGE-NAME.wasm. internal/dev/scripts/toolchains.sh installs what it needs; the probe in Go is
# built by the tests.
set -eu
export KVNODE_STRIP=1
out=
[ "${1-}" != -o ] || out=$(cd "$2" && pwd)
cd "$(dirname "$0")"
for source in */probe.* */rules.*; do
	case $source in *.wasm | *.wasm.gz) continue ;; esac
	built=${source%.*}.wasm
	module=${out:+$out/${built%/*}-${built#*/}}
	echo "build $source"
	../../sdk/build.sh "$source" "${module:-$built}"
	# JavaScript's is committed packed: the engine is in it.
	if [ -z "$out" ] && [ -e "$built.gz" ]; then gzip -9 -n -f "$built"; fi
done
