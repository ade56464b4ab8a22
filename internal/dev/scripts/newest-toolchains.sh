#!/usr/bin/env bash
# Builds and tests the SDKs with the newest compilers, where toolchains.sh installs the oldest that we support. In each
# language, the SDK's tests and probes must pass, and so must every kind of new project. Go is left to the other steps,
# which already use its newest version. Raise the versions below before a release.
#
# Usage: internal/dev/scripts/newest-toolchains.sh [LANGUAGE...]     needs micromamba and npm
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the projects behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."

source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

export KVNODE_TOOLCHAINS=${KVNODE_TOOLCHAINS:-$HOME/.cache/kvnode-toolchains}/newest
# The system's gcc needs the system's linker, which the packages below would hide.
COMPILER_PATH=$(dirname "$(command -v ld)")
export COMPILER_PATH

# use_conda PACKAGE=VERSION...: install the packages, and put their programs first on the PATH.
use_conda() {
	local folder=$KVNODE_TOOLCHAINS/${1/=/-}
	[[ -d $folder/bin ]] || micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "$@" >/dev/null
	PATH=$folder/bin:$PATH
}

# use_npm FOLDER PACKAGE@VERSION...
use_npm() {
	use_conda nodejs=26.10.0
	npm install --silent --no-audit --no-fund --prefix "$KVNODE_TOOLCHAINS/$1" "${@:2}" >/dev/null
}

use_toolchain() {
	case $1 in
	c | cpp) use_conda clang=23.1.3 lld=22.1.6 ;;
	rust) use_conda rust=1.96.0 rust-std-wasm32-unknown-unknown=1.96.0 && use_debian_crates ;;
	zig) use_conda zig=0.15.2 ;;
	wat) use_conda wabt=1.0.40 ;;
	assemblyscript) use_npm assemblyscript assemblyscript@0.28.20 ;;
	javascript | typescript) use_npm javascript quickjs-wasi@3.12.0 binaryen@132.0.0 esbuild@0.28.2 core-js-pure@3.52.0 ;;
	*) fail "$1 is not known" ;;
	esac
}

test_sdk() {
	case $1 in
	rust) CRATES=/usr/share/cargo/registry check "rust: the SDK's tests" plugins/sdk/rust/test.sh plugins/sdk/rust --features json ;;
	zig)
		check "zig: the SDK's tests" plugins/sdk/zig/test.sh plugins/sdk/zig/kvnode.zig
		check "zig: the examples' tests" plugins/examples/test.sh growset maxmin queue
		;;
	javascript) check "javascript: the SDK's tests" node --test plugins/sdk/javascript/*.test.mjs ;;
	esac
}

test_probes() {
	local source
	for source in plugins/abitest/probe/"$1"/{probe,rules}.{c,cpp,rs,zig,ts,js}; do
		[[ -e $source ]] || continue
		check "$1: build ${source##*/}" plugins/sdk/build.sh "$source" "$WORK/probe.wasm"
		check "$1: it keeps the contract" "$WORK/abitest" "$WORK/probe.wasm"
	done
}

# test_project LANGUAGE KIND [FLAG...]
test_project() {
	local folder=$1-$2 unit_test
	in_project . "$KVNODE" plugin new fruit "$folder" --lang "$1" "${@:3}"
	in_project "$folder" "$KVNODE" plugin build
	in_project "$folder" "$KVNODE" plugin test
	case $1 in
	c | cpp) unit_test=(kvnode/c/test.sh "fruit_test.$1") ;;
	rust) unit_test=(cargo test) ;;
	zig) unit_test=(kvnode/zig/test.sh fruit.zig) ;;
	wat) unit_test=() ;;
	*) unit_test=(node --test) ;;
	esac
	((${#unit_test[@]} == 0)) || in_project "$folder" "${unit_test[@]}"
	ok "$1: a new project with $2"
}

(($# > 0)) || set -- c cpp rust zig wat assemblyscript javascript typescript
need micromamba npm
make_work_dir
use_kvnode
go build -o "$WORK/abitest" ./plugins/abitest/cmd/abitest
for language; do
	use_toolchain "$language"
	test_sdk "$language"
	test_probes "$language"
	test_project "$language" handler
	test_project "$language" functions --kind function
	case $language in rust | javascript | typescript) test_project "$language" rules --rules ;; esac
done
