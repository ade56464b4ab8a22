#!/usr/bin/env bash
# Runs the Go fuzz targets, one after another.
#
# Usage: internal/dev/scripts/fuzz.sh TIME [REGEXP]     each target whose "./PACKAGE TARGET" matches, for TIME, such as 10s
#
# "go test -fuzz" would compile the standard library and all dependencies again with coverage counters, vet them again, and link
# once for each target. This script adds counters only to this module, and links once for each package.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly TIME=${1:?give the time for each target, such as 10s} PATTERN=${2:-.}
need go
make_work_dir
MODULE=$(go list -m)
CORPUS=$(go env GOCACHE)/fuzz/$MODULE # where the go command keeps it

# targets: a line "PACKAGE TARGET" for each.
targets() {
	grep -rEo --include='*_test.go' --exclude-dir=node_modules '^func Fuzz[A-Za-z0-9_]*' . |
		sed 's|/[^/]*:func | |' | grep -E "$PATTERN" | LC_ALL=C sort
}

# build PACKAGE
build() { go test -c -vet=off -gcflags="$MODULE/...=-d=libfuzzer -dwarf=false" -ldflags='-s -w' -o "$WORK/fuzz.test" "$1"; }

# fuzz PACKAGE TARGET. Without a bound, most of the time would go into making each new input smaller.
fuzz() {
	(cd "$1" && "$WORK/fuzz.test" -test.paniconexit0 -test.run '^$' -test.fuzz "^$2\$" -test.fuzztime "$TIME" \
		-test.fuzzminimizetime 10x -test.fuzzcachedir "$CORPUS/$1") </dev/null 2>&1 | tee "$WORK/output" || return
	# The binary only warns of these.
	! grep -qE 'not built with coverage instrumentation|no fuzz tests to fuzz' "$WORK/output"
}

# Go's fuzzer sometimes reports the end of its own time as a failure, without a failing input.
failed_at_deadline() { grep -qx ' *context deadline exceeded' "$WORK/output" && ! grep -q 'Failing input' "$WORK/output"; }

targets >"$WORK/targets" || fail "no fuzz target matches $PATTERN"
count=0 built='' failed=''
while read -r package target; do
	echo "==> $package $target"
	[[ $package == "$built" ]] || build "$package"
	built=$package
	fuzz "$package" "$target" || { failed_at_deadline && fuzz "$package" "$target"; } || failed+=" $target"
	count=$((count + 1))
done <"$WORK/targets"
echo "$count fuzz targets; failed:${failed:- none}"
[[ -z $failed ]]
