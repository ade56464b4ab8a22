#!/usr/bin/env bash
# Fuzzes json-merge and text-merge with libFuzzer under the address and undefined-behaviour sanitizers, starting from their fixtures.
# Each result of json-merge's shortcut is compared with that of its full merge.
# Each gets RUNS (100000) inputs, from SEED (1). It needs clang with its runtime libraries (Debian: clang libclang-rt-dev).
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
need clang jq
make_work_dir

for name in jsonmerge textmerge; do
	mkdir "$WORK/$name"
	count=0
	while IFS= read -r -d '' input; do
		count=$((count + 1))
		printf '%s' "$input" >"$WORK/$name/$count"
	done < <(jq -j '.[] | ([.config // ""] + ([.base // {value: ""}] + .versions | map(.value // "\u001e")) | join("\u001f")), "\u0000"' \
		"plugins/examples/$name/fixtures.json")
	((count > 0)) || fail "$name: no fixtures were read"
	clang -std=c11 -g -O1 -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all -Wall -Wextra -Werror -I plugins/sdk/c \
		-o "$WORK/$name.fuzz" "plugins/examples/$name/fuzz.c"
	"$WORK/$name.fuzz" -runs="${RUNS:-100000}" -seed="${SEED:-1}" -max_len=600 -timeout=60 -artifact_prefix="$WORK/" "$WORK/$name" >"$WORK/$name.out" 2>"$WORK/log" ||
		fail "$name: $(tail -n 60 "$WORK/log")"
	ok "$name: $(tail -n 1 "$WORK/log")"
done

shortcuts=$(<"$WORK/jsonmerge.out")
((shortcuts > ${RUNS:-100000} / 1000)) || fail "jsonmerge: only $shortcuts inputs took the shortcut"
ok "jsonmerge: the shortcut agrees with the full merge in $shortcuts inputs"
