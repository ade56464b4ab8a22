# shellcheck shell=bash
# What the scripts with three network namespaces add to lib.sh: their setup, and limits in milliseconds.

# await_ms LIMIT_MS WHAT COMMAND...: ask until the command succeeds, print how long it took, fail after the limit.
await_ms() {
	local limit=$1 what=$2 began
	shift 2
	began=$(now_ms)
	until "$@"; do
		(($(now_ms) - began < limit)) || fail "$what: not within $limit ms"
		sleep 0.05
	done
	ok "$what" "$(($(now_ms) - began)) ms"
}

# expect WHAT HAVE WANT
expect() {
	[[ $2 == "$3" ]] || fail "$1: have '$2', want '$3'"
	ok "$1"
}

# set_up: check the tools, and provide WORK, KVNODE and the network.
set_up() {
	local tool
	[[ $(uname -s) == Linux ]] || fail "network namespaces need Linux"
	[[ $(id -u) == 0 ]] || fail "run me as root: network namespaces and iptables need it"
	for tool in ip tc iptables jq curl awk cmp mktemp; do
		command -v "$tool" >/dev/null || fail "$tool is missing: apt-get install iproute2 iptables jq curl gawk"
	done
	make_work_dir net_down
	use_kvnode
	net_up
}
