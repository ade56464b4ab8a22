#!/usr/bin/env bash
# Follows docs/start/tutorial.md as a reader would, on a free port.
#
# The page's first sh block starts the demo. The others run in one shell, and a text block is the exact output of the sh block before it.
# A block in any other language is saved under the name that the line "Save this as `NAME`:" gives.
#
# Usage: internal/dev/scripts/tutorial.sh
# KVNODE names a binary to test; by default one is built.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

need go python3 curl
make_work_dir
put_kvnode_on_path
mkdir "$WORK/blocks"
export TMPDIR=$WORK PYTHONDONTWRITEBYTECODE=1

# Each block becomes a file NUMBER.sh, NUMBER.text or NUMBER.file.NAME, where the number is that of its line on the page.
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
sed "s/7080/$port/g" docs/start/tutorial.md | awk -v dir="$WORK/blocks" '
	file && /^```/ { close(file); file = ""; next }
	file { print >file; next }
	/^Save this as `/ { split($0, words, "`"); name = words[2] }
	sub(/^```/, "") { file = sprintf("%s/%04d.%s", dir, NR, /^(sh|text)$/ ? $0 : "file." name) }'
all=("$WORK"/blocks/*)

bash -c "exec $(<"${all[0]}")" >"$WORK/demo.log" 2>&1 </dev/null &
await 120 "the demo starts" grep -qs '^Open ' "$WORK/demo.log"

# The page's commands run in this shell, so that their cd and export last. The trap shows the output of one that fails.
exec 3>&2
trap 'cat "$WORK/output" >&3; fail "line $line: the commands fail" 2>&3' ERR
for block in "${all[@]:1}"; do
	name=${block##*/}
	line=$((10#${name%%.*}))
	case $name in
	*.file.*) cp "$block" "${name#*.file.}" ;;
	*.text)
		diff -u "$block" "$WORK/output" || fail "line $line: the output differs"
		ok "line $line: the output"
		;;
	*.sh)
		# shellcheck source=/dev/null
		. "$block" >"$WORK/output" 2>&1 </dev/null
		! grep -A 3 BROKEN "$WORK/output" || fail "line $line: the handler breaks a property"
		ok "line $line: $(head -n 1 "$block" | cut -c -64)"
		;;
	esac
done
