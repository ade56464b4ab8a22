#!/bin/sh
# Builds a handler in Rust: build.sh SOURCE.rs OUT.wasm [no_std]
# It takes the first rustc that has the target wasm32-unknown-unknown, of $RUSTC, the one in PATH and Debian's, and links with $LINKER or
# whatever wasm-ld or rust-lld there is. A project is built by $CARGO or the cargo next to that rustc, and anything else by rustc alone.
set -eu
[ $# -ge 2 ] || { echo "usage: build.sh SOURCE.rs OUT.wasm [no_std]" >&2; exit 2; }
sdk=$(cd "$(dirname "$0")" && pwd)
source=$1 out=$2
features='feature="std"'
[ "${3-}" = no_std ] && features='feature="no_std"'

for rustc in "${RUSTC:-}" rustc /usr/bin/rustc none; do
	[ -n "$rustc" ] && [ -d "$("$rustc" --print target-libdir --target wasm32-unknown-unknown 2>/dev/null)" ] && break
done
add="rustup target add wasm32-unknown-unknown wasm32-wasip1"
[ "$rustc" != none ] || { echo "build.sh: no rustc has the target wasm32-unknown-unknown: $add, or apt-get install cargo rustc libstd-rust-dev-wasm32 lld" >&2; exit 127; }
first=${RUSTC:-rustc}
if [ "$rustc" != "$first" ] && command -v "$first" >/dev/null; then
	echo "build.sh: $first lacks the target wasm32-unknown-unknown, and $rustc is used: $add" >&2
fi
echo "build.sh: $("$rustc" --version), $rustc" >&2
linker=${LINKER:-}
[ -n "$linker" ] || linker=$(command -v wasm-ld || ls "$("$rustc" --print sysroot)"/lib/rustlib/*/bin/rust-lld 2>/dev/null || true)
[ -n "$linker" ] || { echo "build.sh: there is neither wasm-ld nor rust-lld: apt-get install lld" >&2; exit 127; }

# project_target prefers WASI, in which the standard library has a clock and random numbers. Rust 1.78 has renamed it.
project_target() {
	for target in wasm32-wasip1 wasm32-wasi wasm32-unknown-unknown; do
		[ -d "$("$rustc" --print target-libdir --target $target 2>/dev/null)" ] && break
	done
	echo "$target"
}

# deliver copies a module to its place, unless it would panic where its unit test reads the clock.
deliver() {
	if grep -q 'time not implemented on this platform' "$1"; then
		echo "build.sh: the plugin reads the clock, which needs a project, cargo and WASI: rustup target add wasm32-wasip1" >&2
		exit 1
	fi
	cp "$1" "$out"
	chmod 644 "$out"
}

# A cargo of another version may pass flags that this rustc does not know.
cargo=${CARGO:-$(dirname "$(command -v "$rustc")")/cargo}
if [ "${KVNODE_LANG-}" = rust ] && [ -f Cargo.toml ]; then
	if command -v "$cargo" >/dev/null; then
		target=$(project_target)
		# The stack has room for a parser such as serde_json, which recurses 128 levels deep.
		messages=$(RUSTC=$rustc "$cargo" rustc --lib --release --config "target.$target.linker='$linker'" \
			--target "$target" --message-format json-render-diagnostics -- -C link-arg=-zstack-size=131072)
		module=$(printf '%s\n' "$messages" | sed -n 's/.*"\([^"]*\.wasm\)".*/\1/p' | tail -n 1)
		[ -n "$module" ] || { echo 'build.sh: cargo built no module: set crate-type = ["cdylib"] under [lib] in Cargo.toml' >&2; exit 1; }
		deliver "$module"
		exit
	fi
	echo "build.sh: $cargo is missing, so Cargo.toml is ignored: install cargo to use other crates" >&2
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
compile() { # arguments...
	"$rustc" --edition 2021 --target wasm32-unknown-unknown -C opt-level=3 -C panic=abort -D warnings --remap-path-prefix "$sdk=kvnode" "$@"
}
compile --crate-type rlib --crate-name kvnode --cfg "$features" -o "$work/libkvnode.rlib" "$sdk/src/lib.rs"
compile --crate-type cdylib --crate-name handler --extern "kvnode=$work/libkvnode.rlib" -C lto=fat -C strip=symbols -C "linker=$linker" \
	-C link-arg=-zstack-size=32768 -o "$work/handler.wasm" "$source"
deliver "$work/handler.wasm"
