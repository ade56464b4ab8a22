#!/usr/bin/env bash
# "go install" and an import of the library work from a git URL, with the commands of docs/start/installing.md. The URL is that of a copy of this
# commit, and the dependencies come from this machine's module cache or proxy. Nothing of the copy stays in that cache.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

VERSION=$(packaging/package-version.sh)
readonly PAGE=$PWD/docs/start/installing.md NUMBER=${VERSION%%+*}

# follow HEADING: do what the manual says there.
follow() {
	local commands
	commands=$(blocks "$PAGE" "$1")
	eval "$commands" >"$WORK/said" 2>&1
}

cleanup() {
	local code=$?
	((code == 0)) || tail -n 30 "$WORK/said" >&3
	rm -rf "$WORK"
}

need go git
WORK=$(mktemp -d)
exec 3>&2
trap cleanup EXIT
mkdir "$WORK/origin" "$WORK/program"
git archive HEAD | tar -x -C "$WORK/origin"
GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
# With the flags of packaging/binary.sh, both use the same compiled packages.
export GOPROXY GOMODCACHE=$WORK/modules GOBIN=$WORK/bin GOSUMDB=off CGO_ENABLED=0 GOFLAGS='-trimpath -gcflags=all=-dwarf=false -modcacherw'
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_ALLOW_PROTOCOL=file REPOSITORY=file://$WORK/origin

cd "$WORK/origin"
git init -q
git add --force .
git -c user.name=kvnode -c user.email=kvnode@example.com commit -q -m "A copy"
git tag "v$NUMBER"

cd "$WORK/program"
follow "From another git URL"
follow "The command"
[[ $("$GOBIN/kvnode" version) == *" $NUMBER "* ]] || fail "the installed kvnode does not know its version"
ok "go install: $("$GOBIN/kvnode" version)"
check "the installed kvnode merges the conflicts of its demo" "$GOBIN/kvnode" demo

blocks "$PAGE" "The library" go >main.go
follow "The library"
[[ $(tail -n 1 "$WORK/said") == "routes on 127.0.0.1:"* ]] || fail "the program that imports the library has not run a node"
ok "a program imports $(go list -m github.com/kvnode/kvnode), and runs a node"
