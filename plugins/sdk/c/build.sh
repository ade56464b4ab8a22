#!/bin/sh
# Builds a handler in C or C++: build.sh SOURCE OUT.wasm
# It needs clang and wasm-ld (Debian: clang lld); CLANG names another clang.
# KVNODE_STRIP=1 makes the module smaller and faster, but its traps name no function.
set -eu
[ $# -eq 2 ] || { echo "usage: build.sh SOURCE.c OUT.wasm" >&2; exit 2; }
sdk=$(cd "$(dirname "$0")" && pwd)
case $1 in
*.c) language="-x c -std=c11" ;;
*.cpp) language="-x c++ -std=c++17 -fno-exceptions -fno-rtti -fno-threadsafe-statics" ;;
*) echo "build.sh: $1 is neither .c nor .cpp" >&2 && exit 2 ;;
esac
# An inlined function has no name in a trap, so only those that are declared inline are inlined.
names=-finline-hint-functions
[ -z "${KVNODE_STRIP-}" ] || names=-Wl,--strip-all
# shellcheck disable=SC2086 # a list of words
"${CLANG:-clang}" --target=wasm32 -mbulk-memory -O2 -nostdlib -fno-builtin -fuse-ld=lld -Wall -Wextra -Werror \
	-Wl,--no-entry -Wl,--stack-first -Wl,-z,stack-size=16384 "$names" -I "$sdk" -o "$2" $language "$1"
chmod 644 "$2"
