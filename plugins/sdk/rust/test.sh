#!/bin/sh
# Runs the tests of a crate on this machine, without a network: test.sh FOLDER [CARGO_FLAG...]
# $CRATES may name a folder of other crates, such as Debian's /usr/share/cargo/registry.
set -eu
[ $# -ge 1 ] || { echo "usage: test.sh FOLDER [CARGO_FLAG...]" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R "$(dirname "$0")" "$work/kvnode"
cp -R "$1" "$work/crate"
sed -i 's|path = ".*"|path = "../kvnode"|' "$work/crate/Cargo.toml"
[ ! -d "$1/../testdata" ] || cp -R "$1/../testdata" "$work"
shift
cd "$work/crate"
if [ -n "${CRATES-}" ]; then
	set -- --config 'source.crates-io.replace-with="local"' --config "source.local.directory=\"$CRATES\"" "$@"
fi
CARGO_TARGET_DIR=$work/target cargo test --offline --quiet "$@"
