#!/usr/bin/env bash
# The tests pass on a busy machine. This runs them several times in a row beside one busy loop for each processor, without and with the race
# detector. Each test binary is built once, and every run is a new process. A failure does not stop the later runs.
#
# Usage: internal/dev/scripts/repeat.sh [RUNS [PACKAGE...]]     10 runs of ./... by default. JOBS (4) test binaries run at a time.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly RUNS=${1:-10} JOBS=${JOBS:-4}
PACKAGES=("${@:2}")
((${#PACKAGES[@]} > 0)) || PACKAGES=(./...)

# compile MODE DIRECTORY: build the package's tests, in the mode "plain" or "race".
compile() {
	local flags=()
	[[ $1 == plain ]] || flags=(-race)
	mkdir -p "$WORK/$1$2"
	go test "${flags[@]}" -c -o "$WORK/$1$2/binary.test" "$2"
}

# run_package MODE DIRECTORY: run the package's tests, and show their output if they fail.
run_package() {
	local output=$WORK/$1$2/output
	cd "$2" && "$WORK/$1$2/binary.test" -test.paniconexit0 -test.timeout 30m >"$output" 2>&1 </dev/null && return
	printf 'FAIL  %s (%s)\n%s\n' "$2" "$1" "$(head -n 200 "$output")" >&2
	return 1
}

# each_package JOBS FUNCTION MODE: call the function for every package, those with the most tests first.
each_package() { xargs -d '\n' -P "$1" -n 1 bash -c "$2 $3 \"\$1\"" bash <"$WORK/packages"; }

make_work_dir
export WORK
export -f compile run_package
go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{len .XTestGoFiles}} {{.Dir}}{{end}}' "${PACKAGES[@]}" | sort -rn | cut -d ' ' -f 2- >"$WORK/packages"
for mode in plain race; do each_package "$(nproc)" compile $mode; done
ok "the tests of $(wc -l <"$WORK/packages") packages are built"

for _ in $(seq "$(nproc)"); do while :; do :; done & done
failed=0
for run in $(seq "$RUNS"); do
	for mode in plain race; do
		start=$SECONDS
		if each_package "$JOBS" run_package $mode; then ok "run $run, $mode" "$((SECONDS - start)) s"; else failed=$((failed + 1)); fi
	done
done
((failed == 0)) || fail "$failed of $((2 * RUNS)) runs have failed"
