#!/usr/bin/env bash
# Builds kvnode with one known defect of strong tables at a time, and lets that build torture itself with real processes: it must find a
# broken promise within MINUTES (20). The defects are mutants of the table below, named without "strong: ". The go command sees them through
# an overlay, so the files stay as they are.
#
#   internal/dev/scripts/defects.sh ['reads use a lease'...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
need go jq

readonly TABLE=engine/enginetest/mutate/testdata/strong.txt
(($# > 0)) || set -- 'reads use a lease' 'read does not wait for its index' 'reads are not certified'
make_work_dir

# build NAME: of a mutant that has one edit.
build() {
	local mutant file old new text
	mutant=$(awk -v RS= -F '\n' -v head="mutant strong: $1" '$1 == head' "$TABLE")
	file=$(sed -n 's/^edit  *//p' <<<"$mutant")
	[[ -f $file ]] || fail "$1: $TABLE has no such mutant with one edit"
	old=$(sed -n 's/^[ -]//p' <<<"$mutant") new=$(sed -n 's/^[ +]//p' <<<"$mutant") text=$(<"$file")
	[[ $text == *"$old"* ]] || fail "$1: it does not fit $file any more"
	printf '%s\n' "${text%%"$old"*}$new${text#*"$old"}" >"$WORK/mutant.go"
	jq -n --arg file "$PWD/$file" --arg by "$WORK/mutant.go" '{Replace: {($file): $by}}' >"$WORK/overlay.json"
	build_kvnode "$WORK/kvnode" -overlay "$WORK/overlay.json"
}

for name; do
	build "$name"
	# It fails too when the cluster does not start, so the verdict counts and not the exit code.
	TMPDIR=$WORK "$WORK/kvnode" torture --real --consistency strong --nodes 3 --minutes "${MINUTES:-20}" --output json >"$WORK/verdict" 2>"$WORK/talk" || true
	jq -e '.violations | length > 0' "$WORK/verdict" >/dev/null || fail "$name: not found; $(tail -n 1 "$WORK/talk")"
	ok "$name: found in episode $(jq .counts.episodes "$WORK/verdict")"
	jq -r '"      " + (.violations[0].text | split("\n")[0])' "$WORK/verdict"
done
