#!/bin/sh
# Builds a handler in Zig 0.11 to 0.15: build.sh SOURCE.zig OUT.wasm
# It takes $ZIG, the zig in PATH, or the one that internal/dev/scripts/toolchains.sh has installed.
# KVNODE_STRIP=1 makes the module smaller, but its traps name no function.
set -eu
[ $# -eq 2 ] || { echo "usage: build.sh SOURCE.zig OUT.wasm" >&2; exit 2; }

# without_dwarf MODULE prints it without the sections .debug_*, which are large and contain this machine's paths. Zig can strip them only
# together with the names. A section has an ID of one byte, its size in LEB128 and, if the ID is 0, a name.
without_dwarf() {
	head -c 8 "$1"
	start=8
	while [ "$start" -lt $(($(wc -c <"$1"))) ]; do
		size=0 digits=0
		for byte in $(od -An -v -tu1 -j $((start + 1)) -N 5 "$1"); do
			size=$((size + ((byte & 127) << 7 * digits))) digits=$((digits + 1))
			[ "$byte" -ge 128 ] || break
		done
		end=$((start + 1 + digits + size))
		head -c "$end" "$1" | tail -c +$((start + 1)) >"$work/section"
		case $(od -An -v -tx1 -N $((digits + 9)) "$work/section" | tr -d ' \n') in
		00*2e64656275675f) ;; # ".debug_"
		*) cat "$work/section" ;;
		esac
		start=$end
	done
}

sdk=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
zig=$("$sdk/zig.sh")
source=$1 out=$2
set -- -target wasm32-freestanding -mcpu=generic+bulk_memory -rdynamic -O ReleaseSafe ${KVNODE_STRIP:+-fstrip} --stack 16384 \
	--cache-dir "$work/cache" -femit-bin="$work/handler.wasm"
case $("$zig" version) in
0.11.*) "$zig" build-lib "$@" -dynamic "$source" --mod "kvnode::$sdk/kvnode.zig" --deps kvnode ;;
*) "$zig" build-exe "$@" -fno-entry --dep kvnode -Mroot="$source" -Mkvnode="$sdk/kvnode.zig" ;;
esac
without_dwarf "$work/handler.wasm" >"$out"
chmod 644 "$out"
