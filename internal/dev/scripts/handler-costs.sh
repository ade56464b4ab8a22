#!/usr/bin/env bash
# Prints the table "What each language costs" of plugins/sdk/README.md: one merge of two values of 100 kB and their base.
#
# Usage: internal/dev/scripts/handler-costs.sh     it needs the tools that the steps "orders" and "platform" install
# KVNODE names a binary to measure; by default one is built.
set -euo pipefail
cd "$(dirname "$0")/../../.."

source internal/dev/scripts/lib.sh
source internal/dev/scripts/orders/projects.sh

readonly CALLS=20

# cpu_ms MODULE FILTER: the processor time of `plugin test` for CALLS copies of the fixture, after a filter of jq.
cpu_ms() {
	local TIMEFORMAT='%3U %3S' LC_ALL=C
	jq -c "[.[0] | del(.want, .name) | $2 | limit($CALLS; repeat(.))]" "$WORK/fixture.json" >"$WORK/copies.json"
	{ time quietly "$KVNODE" plugin test "$1" --fixtures "$WORK/copies.json"; } 2>&1 | awk '{ print int(($1 + $2) * 1000) }'
}

# measure TITLE MODULE: print the row for WORK/fixture.json.
measure() {
	local fuel merging refusing
	fuel=$("$KVNODE" plugin test "$2" --fixtures "$WORK/fixture.json" --output json | jq '.. | .fuel? | numbers')
	merging=$(cpu_ms "$2" .)
	# The handlers refuse three versions at once, which leaves the time for loading the module and reading the fixtures.
	refusing=$(cpu_ms "$2" '.versions += [.base] | del(.base)')
	echo "| $1 | $((fuel / 300000)) | $(($(wc -c <"$2") / 1000)) kB | $(((merging - refusing) / CALLS)) ms |"
}

# lines_fixture: 5,000 lines of 20 bytes. One side removes the first, and the other replaces the last.
lines_fixture() {
	jq -n 'def lines(numbers): {value: [numbers | "product no. \(. + 1000000)"] | join("\n")};
		[{key: "k", base: lines(range(5000)), versions: [lines(range(1; 5000)), lines(range(4999), 5000)],
			want: ({verdict: "set"} + lines(range(1; 4999), 5000))}]'
}

need jq python3
make_work_dir
use_kvnode
printf '| Handler | Fuel per input byte | Module | Processor time |\n|---|---|---|---|\n'
for handler in "${HANDLERS[@]}"; do
	build_project "$handler"
	documents "$handler" fixtures 100000 >"$WORK/fixture.json"
	measure "orders, $handler" "$WORK/$handler/orders.wasm"
done
lines_fixture >"$WORK/fixture.json"
for language in c cpp zig rust assemblyscript go javascript; do
	in_project . "$KVNODE" plugin new lines "lines-$language" --lang "$language"
	in_project "lines-$language" "$KVNODE" plugin build
	measure "lines, $language" "$WORK/lines-$language/lines.wasm"
done
