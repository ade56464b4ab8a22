# What the scripts share: reporting, a temporary directory, building kvnode, and running nodes.
# A script sources this file right after it has changed to the root of the repository.
# shellcheck shell=bash

readonly CALLER_DIR=${OLDPWD:-$PWD}

# Reporting and waiting

# ok WHAT [TIME]: report a check that has passed. By default, TIME is how long the script has run.
ok() { printf 'ok    %-78s %8s\n' "$1" "${2:-$SECONDS s}"; }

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

quietly() { "$@" >/dev/null 2>&1; }

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }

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

# The temporary directory

declare -a MOUNTS=()

# make_work_dir [FUNCTION]: create the directory WORK, and clean up at exit. FUNCTION is called with the exit code before that.
# shellcheck disable=SC2120 # most scripts have no such function
make_work_dir() {
	WORK=$(mktemp -d "${TMPDIR:-/tmp}/kvnode-$(basename "$0" .sh).XXXXXX")
	BEFORE_EXIT=${1:-true}
	# The script may exit inside a command whose output is redirected.
	exec {SCRIPT_STDERR}>&2
	trap 'finish $? 2>&"$SCRIPT_STDERR"' EXIT
	trap 'exit 130' INT TERM
}

# finish CODE: show the end of each log after a failure, kill all nodes and jobs, and remove WORK unless KEEP is set.
finish() {
	trap - EXIT
	trap '' INT TERM # an interrupted cleanup would leave nodes and mounts behind
	set +e
	"$BEFORE_EXIT" "$1"
	(($1 == 0)) || find "$WORK" -maxdepth 1 -name '*.log' -size +0 -exec tail -v -n 40 {} + >&2
	{
		# shellcheck disable=SC2046 # one word for each process
		kill -KILL "${PIDS[@]}" $(jobs -p)
		wait
	} 2>/dev/null
	unmount_disks
	if [[ -n ${KEEP:-} ]]; then echo "kept $WORK" >&2; else rm -rf "$WORK"; fi
	exit "$1"
}

# mount_disk NODE SIZE: make WORK/NODE a file system in memory. It needs root.
mount_disk() {
	mkdir -p "$WORK/$1"
	mount -t tmpfs -o "size=$2" kvnode "$WORK/$1"
	MOUNTS+=("$WORK/$1")
}

unmount_disks() {
	((${#MOUNTS[@]} == 0)) || umount --lazy "${MOUNTS[@]}"
	MOUNTS=()
}

# Building

# build_kvnode FILE [GO_FLAG...]: build the source in the current directory.
build_kvnode() {
	need go
	go build "${@:2}" -o "$1" ./cmd/kvnode
}

# use_kvnode: export KVNODE as the absolute path of the binary that the caller has named in it, or else of a new build in WORK.
use_kvnode() {
	local path
	if [[ -z ${KVNODE:-} ]]; then
		path=$WORK/kvnode
		build_kvnode "$path"
	else
		path=$(cd "$CALLER_DIR" && realpath -e "$(type -P "$KVNODE")" 2>/dev/null) || fail "KVNODE: $KVNODE is not a program"
	fi
	export KVNODE=$path
}

# put_kvnode_on_path: use_kvnode, and let commands from the manual find it as kvnode.
put_kvnode_on_path() {
	use_kvnode
	mkdir "$WORK/bin"
	ln -s "$KVNODE" "$WORK/bin/kvnode"
	export PATH=$WORK/bin:$PATH
}

# use_seaweedfs: export WEED as the program that the caller has named in it, or else the one that toolchains.sh installs.
use_seaweedfs() {
	WEED=$(command -v "${WEED:-${KVNODE_TOOLCHAINS:-$HOME/.cache/kvnode-toolchains}/seaweedfs-4.18/bin/weed}") ||
		fail "SeaweedFS is missing: run toolchains.sh seaweedfs, or name its program in WEED"
	export WEED
}

# Nodes

# Each of these is indexed by a node's name. HTTP, ROUTE and RESP are its addresses, and NETNS is its network namespace, if any.
declare -A PIDS=() HTTP=() ROUTE=() RESP=() NETNS=() LOG_OFFSET=()

# assign_ports FIRST_PORT NODE...: give each node two fixed ports, for scripts that need its addresses before it starts.
assign_ports() {
	local port=$1 node
	for node in "${@:2}"; do
		HTTP[$node]=127.0.0.1:$port ROUTE[$node]=127.0.0.1:$((port + 1))
		port=$((port + 2))
	done
}

# start_node NODE [FLAG...]: start KVNODE in the background, with the log WORK/NODE.log. A node without addresses gets free ports,
# which has_started finds out. One without --data stays in memory, and one in a network namespace lets anyone in.
start_node() {
	local node=$1 log=$WORK/$1.log
	[[ " $* " == *" --data "* ]] || set -- "$@" --storage memory
	touch "$log"
	LOG_OFFSET[$node]=$(wc -c <"$log")
	${NETNS[$node]:+ip netns exec "${NETNS[$node]}" env KVNODE_INSECURE=true} "$KVNODE" start --name "$node" \
		--http "${HTTP[$node]:-127.0.0.1:0}" --route "${ROUTE[$node]:-127.0.0.1:0}" "${@:2}" >>"$log" 2>&1 </dev/null &
	PIDS[$node]=$!
}

# has_started NODE: whether the node has logged its addresses since its last start. If so, they are in HTTP, ROUTE and RESP.
has_started() {
	local pattern='HTTP on ([0-9.:]+), routes on ([0-9.:]+)(, Redis clients on ([0-9.:]+))?'
	[[ $(tail -c "+$((LOG_OFFSET[$1] + 1))" "$WORK/$1.log") =~ $pattern ]] || return 1
	# shellcheck disable=SC2034 # RESP is for the scripts
	HTTP[$1]=${BASH_REMATCH[1]} ROUTE[$1]=${BASH_REMATCH[2]} RESP[$1]=${BASH_REMATCH[4]}
}

# kill_nodes NODE...: kill the nodes at once, and wait for them. They keep their addresses. It fails if one has exited by itself.
kill_nodes() {
	local node exited=
	{
		for node; do kill -KILL "${PIDS[$node]}" || exited=$node; done
		for node; do
			wait "${PIDS[$node]}" || true
			unset "PIDS[$node]"
		done
	} 2>/dev/null
	[[ -z $exited ]] || fail "$exited has exited by itself"
}

# kv NODE ARGUMENT...: run the command line against a node.
kv() { ${NETNS[$1]:+ip netns exec "${NETNS[$1]}"} "$KVNODE" --addr "${HTTP[$1]}" "${@:2}"; }
