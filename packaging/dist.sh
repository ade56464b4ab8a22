#!/usr/bin/env bash
# Builds what a release consists of into dist/: static binaries, a .deb and an .rpm for each Linux, the image's CA certificates, the
# packages of the clients, and SHA256SUMS.
# The binaries have the number in cli/internal/version, and Go adds the commit.
# packaging/package-version.sh makes the packages' version from both.
#
# Usage: packaging/dist.sh [OS/ARCH...] [javascript] [python]     all five and both clients by default
set -euo pipefail
cd "$(dirname "$0")/.."
source internal/dev/scripts/lib.sh

# build OS ARCH
build() {
	local os=$1 arch=$2 binary=dist/kvnode-$1-$2 format
	[[ $os != windows ]] || binary+=.exe
	GOOS=$os GOARCH=$arch packaging/binary.sh "$binary" -buildvcs=true
	[[ $(go version -m "$binary") == *"vcs.revision=$COMMIT"* ]] || fail "$binary lacks its commit: build in a clone, not in a git worktree"
	if [[ $os == linux ]]; then
		for format in deb rpm; do
			ARCH=$arch BINARY=$binary MANUAL=$WORK go tool -modfile=internal/dev/tools/nfpm/go.mod \
				nfpm package --config packaging/nfpm.yaml --packager "$format" --target dist >/dev/null
		done
	fi
	ok "$os/$arch $VERSION"
}

need go git shasum
(($# > 0)) || set -- linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 javascript python
COMMIT=$(git rev-parse HEAD) || fail "the commit comes from git: build in a clone"
VERSION=$(packaging/package-version.sh)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export VERSION SOURCE_DATE_EPOCH
rm -rf dist
mkdir dist
packaging/roots.sh dist
make_work_dir
# The manual links to the notes beside the code, such as the guide to each language's handlers.
git ls-files -z docs '*.md' plugins/sdk/{sdk,rules/rules,writes/writes}.go | tar -c --null -T - | tar -x -C "$WORK"
chmod 755 "$WORK"
for target; do
	case $target in
	javascript | python) packaging/clients.sh dist "$target" ;;
	*) build "${target%/*}" "${target#*/}" ;;
	esac
done
cd dist
shasum -a 256 kvnode* | tee SHA256SUMS
