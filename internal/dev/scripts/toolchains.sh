#!/usr/bin/env bash
# Installs what builds and tests handlers in the languages that are named, and prints the versions: toolchains.sh LANGUAGE...
# It takes Debian's packages (as root), npm's and conda-forge's; the latter two go to folders of $KVNODE_TOOLCHAINS (~/.cache/kvnode-toolchains),
# never into the repository. What is there already is left alone.
set -euo pipefail

readonly toolchains=${KVNODE_TOOLCHAINS:-$HOME/.cache/kvnode-toolchains}
export DEBIAN_FRONTEND=noninteractive
declare refreshed=

# debian PACKAGE...: install those that are missing.
debian() {
	local -a missing=()
	local package
	for package; do
		dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q ' installed$' || missing+=("$package")
	done
	((${#missing[@]} == 0)) && return
	[[ -n $refreshed ]] || apt-get update -qq
	refreshed=yes
	apt-get install -y -qq -o DPkg::Lock::Timeout=300 --no-install-recommends "${missing[@]}" >/dev/null
}

# npm_package LANGUAGE PACKAGE@VERSION...: install into the language's own folder.
npm_package() {
	local folder=$toolchains/$1
	shift
	command -v npm >/dev/null || debian nodejs npm
	mkdir -p "$folder"
	if [[ $(cat "$folder/installed" 2>/dev/null) != "$*" ]]; then
		npm install --silent --no-audit --no-fund --prefix "$folder" "$@" >/dev/null
		echo "$*" >"$folder/installed"
	fi
}

install_c() {
	debian clang clang-format lld gcc libc6-dev
	clang --version | head -n 1
	wasm-ld --version
}

install_cpp() {
	install_c
	debian g++
	g++ --version | head -n 1
}

install_rust() {
	local rustc
	debian lld librust-serde-derive-dev librust-serde-json-dev
	if ! rust_with_wasm >/dev/null; then debian rustc libstd-rust-dev-wasm32; fi
	command -v rustfmt >/dev/null || debian rustfmt
	rustc=$(rust_with_wasm)
	[[ -x $(dirname "$(command -v "$rustc")")/cargo ]] || debian cargo
	echo "$rustc: $("$rustc" --version)"
	cargo --version
}

# rust_with_wasm prints a rustc that has the target.
rust_with_wasm() {
	local rustc
	for rustc in "${RUSTC:-}" rustc /usr/bin/rustc; do
		[[ -n $rustc && -d $("$rustc" --print target-libdir --target wasm32-unknown-unknown 2>/dev/null) ]] && echo "$rustc" && return
	done
	return 1
}

# Debian 12 has no Zig.
install_zig() {
	local folder=$toolchains/zig-0.13
	if [[ ! -x $folder/bin/zig ]]; then
		command -v micromamba >/dev/null || { echo "toolchains.sh: install micromamba, or put Zig 0.13 on the PATH" >&2; exit 1; }
		micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge zig=0.13.0 >/dev/null
	fi
	echo "zig $("$folder/bin/zig" version)"
}

# This is not a language, but the S3 service for the tests of backups.
# conda_program PACKAGE VERSION PROGRAM: install from conda-forge into the folder PACKAGE-VERSION.
conda_program() {
	local folder=$toolchains/$1-$2
	if [[ ! -x $folder/bin/$3 ]]; then
		command -v micromamba >/dev/null || { echo "toolchains.sh: install micromamba, or put $1 $2 at $folder/bin/$3" >&2; exit 1; }
		micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "$1=$2" >/dev/null
	fi
	echo "$1 $2"
}

install_seaweedfs() { conda_program seaweedfs 4.18 weed; }
install_garage() { conda_program garage 2.2.0 garage; }
install_minio() { conda_program minio-server 2025.01.20.14.49.07 minio; }

install_assemblyscript() {
	npm_package assemblyscript assemblyscript@0.28.20
	echo "asc $("$toolchains/assemblyscript/node_modules/.bin/asc" --version)"
}

install_wat() {
	debian wabt
	echo "wat2wasm $(wat2wasm --version)"
}

install_javascript() {
	npm_package javascript quickjs-wasi@3.6.2 binaryen@132.0.0 esbuild@0.28.2 core-js-pure@3.52.0
	echo "quickjs-wasi 3.6.2, $(node "$toolchains/javascript/node_modules/.bin/wasm-merge" --version)"
}

install_typescript() { install_javascript; }

(($# > 0)) || { echo "usage: toolchains.sh LANGUAGE..., of: $(declare -F | sed -n 's/.* install_//p' | tr '\n' ' ')" >&2; exit 2; }
for language; do
	declare -F "install_$language" >/dev/null || { echo "toolchains.sh: $language is not known" >&2; exit 2; }
	"install_$language"
done
