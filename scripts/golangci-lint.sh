#!/usr/bin/env bash
# Runs golangci-lint, in the version that tools/go.mod pins. Compiling it takes minutes, so a prebuilt one is preferred: the one on the
# PATH if it has that version, or else conda-forge's if micromamba is installed. That goes to $KVNODE_TOOLCHAINS (~/.cache/kvnode-toolchains).
#
# Usage: scripts/golangci-lint.sh ARGUMENT...
set -euo pipefail

ROOT=$(cd "$(dirname "$0")/.." && pwd)
VERSION=$(sed -n 's|.*/golangci-lint/v2 v\([0-9.]*\).*|\1|p' "$ROOT/tools/go.mod")
readonly ROOT VERSION PREFIX=${KVNODE_TOOLCHAINS:-$HOME/.cache/kvnode-toolchains}/golangci-lint-$VERSION

install_from_conda_forge() {
	command -v micromamba >/dev/null &&
		micromamba create --quiet --yes --prefix "$PREFIX" --override-channels --channel conda-forge "golangci-lint=$VERSION" >&2
}

if [[ $(golangci-lint version --short 2>/dev/null) == "$VERSION" ]]; then
	linter=golangci-lint
elif [[ -x $PREFIX/bin/golangci-lint ]] || install_from_conda_forge; then
	linter=$PREFIX/bin/golangci-lint
else
	# The caller may have set GOOS and GOARCH for the code to be linted, but the linter runs on this machine.
	linter=$(GOOS='' GOARCH='' go tool -C "$ROOT" -modfile=tools/go.mod -n golangci-lint)
fi
exec "$linter" "$@"
