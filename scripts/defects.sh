#!/usr/bin/env bash
# Builds kvnode with one known defect of strong tables at a time, and lets that build torture itself with real processes: it must find a
# broken promise within MINUTES (20). The defects are mutants of the table below, named without "strong: ". The go command sees them through
# an overlay, so the files stay as they are.
#
#   scripts/defects.sh ['reads use a lease'...]
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/lib.sh
. scripts/lib.sh
need go jq

readonly TABLE=engine/enginetest/mutate/testdata/strong.txt
(($# > 0)) || set -- 'reads use a lease' 'read does not wait for its index' 'reads are not certified'
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# build NAME: of a mutant that has one edit.
build() {
	local mutant file old new text
	mutant=$(awk -v RS= -F '\n' -v head="mutant strong: $1" '$1 == head' "$TABLE")
	file=$(sed -n 's/^edit  *//p' <<<"$mutant")
	[[ -f $file ]] || fail "$1: $TABLE has no such mutant with one edit"
	old=$(sed -n 's/^[ -]//p' <<<"$mutant") new=$(sed -n 's/^[ +]//p' <<<"$mutant") text=$(<"$file")
	[[ $text == *"$old"* ]] || fail "$1: it does not fit $file any more"
	printf '%s\n' "${text%%"$old"*}$new${text#*"$old"}" >"$work/mutant.go"
	jq -n --arg file "$PWD/$file" --arg by "$work/mutant.go" '{Replace: {($file): $by}}' >"$work/overlay.json"
	go build -overlay "$work/overlay.json" -o "$work/kvnode" ./cmd/kvnode
}

for name; do
	build "$name"
	# It fails too when the cluster does not start, so the verdict counts and not the exit code.
	TMPDIR=$work "$work/kvnode" torture --real --consistency strong --nodes 3 --minutes "${MINUTES:-20}" --output json >"$work/verdict" 2>"$work/talk" || true
	jq -e '.violations | length > 0' "$work/verdict" >/dev/null || fail "$name: not found; $(tail -n 1 "$work/talk")"
	ok "$name: found in episode $(jq .counts.episodes "$work/verdict")"
	jq -r '"      " + (.violations[0].text | split("\n")[0])' "$work/verdict"
done
