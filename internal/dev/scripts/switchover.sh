#!/usr/bin/env bash
# Three real nodes switch their routes to TLS, and then to a new secret, while clients write at all of them. No acknowledged write is lost, no node refuses
# writes for a second, and a capture of the routes shows values before and none after. The commands are those of docs/operations/routes.md.
#
# Usage: internal/dev/scripts/switchover.sh     as root on Linux: it runs in a network namespace of its own
# KVNODE names a binary to test; by default one is built. KEEP=1 leaves the logs behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly PAGE=$PWD/docs/operations/routes.md PORTS=(7070 7071 7072) VALUE=confidential RATE=300

# Starts three nodes without a secret, with the files that the manual's commands expect.
start_cluster() {
	local node i=0
	for node in a b c; do
		printf 'name: %s\ndata: %s\nhttp: 127.0.0.1:%d\nroute: 127.0.0.1:%d\n' "$node" "$node" $((7070 + i)) $((6222 + i)) >"$node.yaml"
		kvnode start --config "$node.yaml" --join 127.0.0.1:6222,127.0.0.1:6223,127.0.0.1:6224 2>"$node.log" &
		echo $! >"$node.pid"
		i=$((i + 1))
	done
}

# follow HEADING: do what the manual says there.
follow() {
	local commands
	commands=$(blocks "$PAGE" "$1")
	eval "$commands" >>commands.log 2>&1
}

# all COMMAND...: it succeeds with the HTTP port of each node as its last argument.
all() {
	local port
	for port in "${PORTS[@]}"; do "$@" "$port" || return; done
}

# has_routes SECURITY PORT
has_routes() {
	[[ $(kvnode --addr "127.0.0.1:$2" cluster status --output json 2>/dev/null |
		jq -r '"\(.ready) \(.routes) \([.members[] | select(.connected)] | length)"') == "true $1 3" ]]
}

reloaded() { (($(cat {a,b,c}.log | grep -c 'configuration reloaded') == 3 * $1)); }

# write_at PORT: write until told to stop. Each answer is a line of status, seconds and URL.
write_at() {
	local round=0
	until [[ -e stop ]]; do
		curl -s --noproxy '*' --rate "$RATE/s" --max-time 10 -o /dev/null -w '%{http_code} %{time_total} %{url}\n' -X PUT --data-binary "$VALUE" \
			"http://127.0.0.1:$1/v1/tables/load/keys/$1-$((++round))-[1-100]" || true
	done >"answers-$1"
}

# overheard: how often the value is seen in 500 packets on the routes.
overheard() {
	timeout 30 tcpdump -i lo -c 500 --immediate-mode -w - 'tcp portrange 6222-6224' >capture 2>tcpdump.log || fail "the routes cannot be captured"
	grep -ac "$VALUE" capture || true
}

# refused REASON [FLAG...]: a fourth node ends, and says why.
refused() {
	local reason=$1 code=0
	shift
	timeout 30 kvnode start --name d --storage memory --http 127.0.0.1:0 --route 127.0.0.1:0 --join 127.0.0.1:6222 "$@" 2>d.log || code=$?
	((code != 0 && code != 124)) || fail "a node does not end, though $reason"
	grep -q "$reason" d.log || fail "a node that is refused does not say: $reason"
	ok "a fourth node ends: $reason"
}

has_all() {
	kvnode --addr "127.0.0.1:$1" match load '*' --output json | jq -r --arg v "$VALUE" 'select(.value == $v).key' | sort >held
	[[ -z $(comm -23 acked held) ]]
}

# longest_refusal: for how many milliseconds in a row a node has refused writes, or not answered them.
longest_refusal() {
	awk -v rate="$RATE" '
		FNR == 1 || /^2/ { run = 0 }
		!/^2/ { run += ($2 > 1 / rate ? $2 : 1 / rate); if (run > most) most = run }
		END { printf "%d", most * 1000 }' answers-*
}

check_results() {
	local refusals slowest longest
	awk '/^2/ { sub(/.*\//, ""); print }' answers-* | sort >acked
	[[ -s acked ]] || fail "no write was acknowledged"
	await 30 "all $(wc -l <acked) acknowledged writes are at all nodes" all has_all
	refusals=$(awk '!/^2/' answers-* | wc -l)
	slowest=$(awk '$2 > most { most = $2 } END { printf "%d", most * 1000 }' answers-*)
	longest=$(longest_refusal)
	((longest < 1000)) || fail "a node has refused writes for $longest ms in a row"
	ok "no second of refused writes: $refusals were refused, and the slowest took $slowest ms"
}

main() {
	local port
	local -a writers=()
	start_cluster >>commands.log 2>&1
	await 30 "three nodes have plain routes" all has_routes plain
	kvnode table create load >>commands.log 2>&1
	for port in "${PORTS[@]}"; do
		write_at "$port" &
		writers+=($!)
	done
	(($(overheard) > 0)) || fail "the capture of plain routes shows no value"
	ok "a capture shows the values"

	follow "Switch TLS on"
	await 30 "all routes have TLS" all has_routes tls
	[[ $(overheard) == 0 ]] || fail "the capture still shows values"
	ok "a capture shows no value"
	refused "it uses TLS on routes and this node does not"

	cp cluster.secret old.secret
	follow "Add a new secret"
	await 30 "all nodes have both secrets" reloaded 2
	follow "Remove the old secret"
	await 30 "all nodes have the new secret alone" reloaded 3
	await 30 "all routes are replaced" all has_routes tls
	[[ $(overheard) == 0 ]] || fail "the capture shows values again"
	refused "the cluster secrets differ" --cluster-secret-file old.secret
	await 30 "the node that it called says so too" grep -q "the cluster secrets differ" a.log

	touch stop
	wait "${writers[@]}"
	check_results
	if grep -qF -f old.secret -f cluster.secret ./*.log; then fail "a log shows a secret"; fi
}

if [[ ${1:-} != --inside ]]; then
	((EUID == 0)) || fail "run me as root"
	need jq curl openssl tcpdump ip unshare
	make_work_dir
	put_kvnode_on_path
	# The nodes and clients exit with the PID namespace.
	unshare --net --pid --mount-proc --kill-child internal/dev/scripts/switchover.sh --inside "$WORK" &
	wait $!
	exit
fi
unset "${!KVNODE_@}"
cd "$2"
ip link set lo up
main
