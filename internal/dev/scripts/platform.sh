#!/usr/bin/env bash
# From nothing to a handler that resolves conflicts on two nodes, in each language, and how long that takes: begin it, change it, build it, run its
# own test, its fixtures and the property checks, start two nodes, install it, write on both at once, and read what it makes of both.
# Plant a crash, whose place must be named.
# Then the same for functions: create them, and run the commands of their README on those nodes.
#
# Usage: internal/dev/scripts/platform.sh [LANGUAGE...]     those whose tools are here by default
# Uses nothing but kvnode, the tools of the languages, curl and jq.
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves projects and logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly MINUTE_MS=60000 # what Go has
readonly AWAIT_MS=20000  # a node, or a handler on the other node

seconds() { printf '%d.%02d' $(($1 / 1000)) $(($1 % 1000 / 10)); }

# step NAME COMMAND...: run it, print its time, and what it said only when it fails. Functions that are run by it chain what must not fail
# with &&: the shell does not end them at an error there.
step() {
	local name=$1 began
	shift
	began=$(now_ms)
	"$@" >"$WORK/said" 2>&1 </dev/null || { cat "$WORK/said" >&2; fail "$LANGUAGE: $name"; }
	printf '  %-8s %7s s\n' "$name" "$(seconds $(($(now_ms) - began)))"
}

# poll COMMAND...: ask until it succeeds.
poll() {
	local began
	began=$(now_ms)
	until "$@"; do
		(($(now_ms) - began < AWAIT_MS)) || return 1
		sleep 0.05
	done
}

# start NODE [FLAG...]: start a node on free ports, and wait until it is ready.
start() {
	unset "HTTP[$1]" "ROUTE[$1]"
	start_node "$1" --cluster "platform-$LANGUAGE" "${@:2}"
	poll has_started "$1" && poll curl -fsS "http://${HTTP[$1]}/readyz"
}

# start_pair: a has a data directory, which a strong table needs.
start_pair() {
	start a --data "$WORK/$LANGUAGE-data" && start b --join "${ROUTE[a]}" && poll sees_both
}

sees_both() {
	[[ $(kv a cluster members --output json | jq 'map(select(.connected)) | length') == 2 ]]
}

# edit: what an author might do first. Lines become words between commas; in WAT a key that is deleted on all sides is kept.
edit() {
	local -a files=("$(jq -r .source kvnode.json)" fixtures.json)
	[[ $LANGUAGE == go ]] && files+=(main_test.go)
	mapfile -t -O "${#files[@]}" files < <(compgen -G 'fruit*test.*')
	if [[ $LANGUAGE == wat ]]; then
		sed -i 's/(return (i32.const 2))/(return (i32.const 0))/; s/: DELETE/: KEEP/; s/"verdict": "delete"/"verdict": "keep"/' "${files[@]}"
	else
		sed -i 's/\\n/,/g' "${files[@]}"
	fi
	! diff -r "$WORK/original" .
}

# own_test: the command that the README names.
own_test() {
	local command
	command=$(sed -n "s/^- \`\(.*\)\` runs the [a-z]*'s own test.\$/\1/p" README.md)
	[[ -n $command || $LANGUAGE == wat ]] && sh -ec "$command"
}

# check_laws: a new handler breaks none, but that in WAT lets the newest win.
check_laws() {
	local want='' broken
	[[ $LANGUAGE == wat ]] && want=commutativity
	broken=$("$KVNODE" plugin check fruit.wasm --output json | jq -r '[.laws[] | select(.state == "broken").name] | join(" ")') || return
	echo "broken: $broken"
	[[ $broken == "$want" ]]
}

install() {
	kv a plugin install fruit fruit.wasm && ! kv a plugin ls | grep unchecked
}

# conflict: two writers who have read the same, one on each node.
conflict() {
	local seen
	kv a put fruit basket apple &&
		seen=$(kv a get fruit basket --output json | jq -r .context) &&
		kv a put fruit basket apple,pear --context "$seen" &&
		kv b put fruit basket apple,plum --context "$seen"
}

# read_both: both nodes show what the handler makes of the two versions.
read_both() {
	poll shows a "$1" && poll shows b "$1"
}

shows() { [[ $(kv "$1" get fruit basket --output json | jq -r .value) == "$2" ]]; }

# crash: plant a crash at the start of the handler. `plugin test` must name its line, or else its function.
crash() {
	local source line before='this handler needs two versions' statement want
	source=$(jq -r .source kvnode.json)
	case $LANGUAGE in
	go) before='if len(c.Versions) != 2' statement='c.Key[99]++' ;;
	rust) before='if c.versions.len() != 2' statement='assert_eq!(c.key.len(), 99);' ;;
	javascript | typescript) statement='c.versions[99].text();' ;;
	assemblyscript) statement='assert(c.size == 99);' ;;
	c | cpp) statement='__builtin_trap();' ;;
	zig) statement='if (c.key[99] == 0) return .keep;' ;;
	wat) before='(return (i32.const' statement='(unreachable)' ;;
	esac
	line=$(grep -n -m 1 -F "$before" "$source" | cut -d : -f 1) || return
	case $LANGUAGE in
	assemblyscript) want="at line $line column [0-9]+ of $source" ;;
	c) want='\(in kv_handle' ;;
	cpp) want='\(in merge' ;;
	zig) want='called from fruit.merge' ;;
	wat) want='\(in equal' ;;
	*) want="\\(at $source:$line\\)" ;;
	esac
	sed -i "${line}i $statement" "$source" && "$KVNODE" plugin build || return
	! "$KVNODE" plugin test >"$WORK/crash" && cat "$WORK/crash" && grep -qE "$want" "$WORK/crash"
}

# readme PATTERN: run the README's commands that match, on node a. A comment after a command is the output that it must have.
readme() {
	local line got
	local -a lines
	mapfile -t lines < <(grep -E "^kvnode ($1)" README.md)
	((${#lines[@]} > 0)) || return
	for line in "${lines[@]}"; do
		echo "$line"
		got=$(eval "kv a ${line#kvnode }") || { echo "$got"; return 1; }
		[[ $line != *'# '* || $got == "${line##*# }" ]] || { echo "got $got"; return 1; }
	done
}

# walk_functions: from nothing to a function that both nodes run. The nodes are those of the handler.
walk_functions() {
	local began total
	printf '%s, functions\n' "$LANGUAGE"
	began=$(now_ms)
	step new "$KVNODE" plugin new counts "$WORK/$LANGUAGE-functions" --kind function --lang "$LANGUAGE"
	cd "$WORK/$LANGUAGE-functions"
	step build readme 'plugin build'
	step own own_test
	step test readme 'plugin test'
	step check readme 'plugin check'
	step install readme 'table|plugin install'
	step call readme 'call|query'
	step other poll other_node_counts
	total=$(($(now_ms) - began))
	printf '  %-8s %7s s\n' total "$(seconds $total)"
	cd - >/dev/null
	[[ $LANGUAGE != go ]] || ((total < MINUTE_MS)) || fail "functions in go took more than a minute"
}

other_node_counts() { [[ $(kv b query shop counts pears) == 3 ]]; }

# platform LANGUAGE
platform() {
	local began total want=apple,pear,plum
	LANGUAGE=$1
	[[ $LANGUAGE == wat ]] && want=apple,plum
	printf '%s\n' "$LANGUAGE"
	began=$(now_ms)
	step new "$KVNODE" plugin new fruit "$WORK/$LANGUAGE" --lang "$LANGUAGE"
	cp -r "$WORK/$LANGUAGE" "$WORK/original"
	cd "$WORK/$LANGUAGE"
	step edit edit
	step build "$KVNODE" plugin build
	step own own_test
	step test "$KVNODE" plugin test fruit.wasm
	step check check_laws
	step start start_pair
	step table kv a table create fruit
	step install install
	step conflict conflict
	step read read_both "$want"
	total=$(($(now_ms) - began))
	printf '  %-8s %7s s   %s\n' total "$(seconds $total)" "$want"
	step crash crash
	cd - >/dev/null
	walk_functions
	kill_nodes a b
	rm -r "$WORK/original"
	[[ $LANGUAGE != go ]] || ((total < MINUTE_MS)) || fail "go took more than a minute"
}

# has_tools LANGUAGE: whether a new handler can be built here.
has_tools() {
	"$KVNODE" plugin new fruit "$WORK/tools-$1" --lang "$1" >"$WORK/said" 2>&1
	"$KVNODE" plugin build "$WORK/tools-$1" >"$WORK/said" 2>&1 || ! grep -q 'a tool is missing' "$WORK/said"
}

need curl jq
make_work_dir
use_kvnode
if (($# == 0)); then
	for language in go rust c cpp assemblyscript zig javascript typescript wat; do
		if has_tools "$language"; then set -- "$@" "$language"; else echo "$language: its tools are not here"; fi
	done
fi
for language; do platform "$language"; done
