# What scripts that check step by step share.
# shellcheck shell=bash

ok() { printf 'ok    %-78s %4d s\n' "$1" "$SECONDS"; }

fail() {
	printf 'FAIL  %s\n' "$1" >&2
	exit 1
}

# await SECONDS WHAT COMMAND...: ask until the command succeeds.
await() {
	local until=$((SECONDS + $1)) what=$2
	shift 2
	until "$@"; do
		((SECONDS < until)) || fail "$what: not in time"
		sleep 0.1
	done
	ok "$what"
}

# check WHAT COMMAND...: run a command, and show its output only if it fails. The timeout also stops the nodes of a test that hangs.
check() {
	local output
	output=$(timeout 240 "${@:2}" 2>&1 </dev/null) || fail "$1"$'\n'"$output"
	ok "$1"
}

# need TOOL...
need() {
	local tool
	for tool; do command -v "$tool" >/dev/null || fail "$tool is missing"; done
}

# blocks PAGE HEADING [LANGUAGE]: the code that a page shows under a heading, in sh by default.
blocks() {
	awk -v heading="$2" -v fence='```'"${3:-sh}" '
		/^```/ { inside = !inside; wanted = here && $0 == fence; next }
		!inside && sub(/^#+ /, "") { here = $0 == heading }
		wanted { print; found = 1 }
		END { exit !found }' "$1" || fail "$1 shows no code under \"$2\""
}
