#!/usr/bin/env bash
# Runs golangci-lint, in the version that internal/dev/tools/go.mod pins. Compiling it takes minutes, so a prebuilt one of that version is preferred:
# the one on the PATH, or else conda-forge's if micromamba is installed. What is installed or compiled goes to $KVNODE_TOOLCHAINS
# (~/.cache/kvnode-toolchains).
#
# Other versions are not accepted, because they find other things. 2.12 also caches its findings with absolute paths, so that it reports
# the files of another clone, and the exclusions do not match.
#
# Usage: internal/dev/scripts/golangci-lint.sh ARGUMENT...
set -euo pipefail

ROOT=$(cd "$(dirname "$0")/../../.." && pwd)
VERSION=$(sed -n 's|.*/golangci-lint/v2 v\([0-9.]*\).*|\1|p' "$ROOT/internal/dev/tools/go.mod")
# A linter cannot read the standard library of a later Go than its own.
PREFIX=${KVNODE_TOOLCHAINS:-$HOME/.cache/kvnode-toolchains}/golangci-lint-$VERSION-$(go env GOVERSION)
readonly ROOT VERSION PREFIX

install_from_conda_forge() {
	micromamba create --quiet --yes --prefix "$PREFIX" --override-channels --channel conda-forge "golangci-lint==$VERSION" >/dev/null 2>&1
}

# The caller may have set GOOS and GOARCH for the code to be linted, but the linter runs on this machine.
compile() {
	echo "there is no prebuilt golangci-lint $VERSION: compiling it into $PREFIX" >&2
	GOOS='' GOARCH='' go build -C "$ROOT" -modfile=internal/dev/tools/go.mod -o "$PREFIX/bin/" github.com/golangci/golangci-lint/v2/cmd/golangci-lint
}

if [[ $(golangci-lint version --short 2>/dev/null) == "$VERSION" ]]; then
	exec golangci-lint "$@"
fi
[[ -x $PREFIX/bin/golangci-lint ]] || install_from_conda_forge || compile
exec "$PREFIX/bin/golangci-lint" "$@"
