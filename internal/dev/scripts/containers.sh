#!/usr/bin/env bash
# Builds the image with buildah, and runs its root filesystem as the Compose file and the Kubernetes manifests describe.
# It reads the command lines, variables, mounts, probes and hooks from those files, and runs the commands of packaging/kubernetes/README.md
# with an imitation of kubectl. Each container gets a network namespace with a new address on every start, and dnsmasq serves the names.
# internal/dev/scripts/containers/scenarios.sh has the scenarios.
#
# Not tested: Docker's builder and engine, the arm64 image, scheduling, storage drivers, Service addresses, port forwarding, seccomp, the
# enforcement of memory limits and disruption budgets, and the timing of probes and grace periods.
#
# Everything runs in new network, mount and PID namespaces, so nothing outlives the script or can reach the host's network.
#
# Usage: internal/dev/scripts/containers.sh [short | SCENARIO...]     all scenarios by default; root, Linux
# KVNODE names a binary to test. The image needs a static one, which is built otherwise. KEEP=1 leaves the logs and volumes behind.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/containers/network.sh
source internal/dev/scripts/containers/runtime.sh
source internal/dev/scripts/containers/compose.sh
source internal/dev/scripts/containers/kubernetes.sh
source internal/dev/scripts/containers/workload.sh
source internal/dev/scripts/containers/scenarios.sh

readonly SHORT=(image compose update volume replicas)
readonly ALL=("${SHORT[@]}" recreate failover volumes dns outage defaults scale mistakes)

# isolate SCENARIO...: get the binary, and run this script again as the first process of the new namespaces.
isolate() {
	local scenario
	for scenario; do
		declare -F "scenario_$scenario" >/dev/null || fail "no scenario $scenario: use short, or some of ${ALL[*]}"
	done
	((EUID == 0)) || fail "namespaces need root"
	need buildah curl dnsmasq ip jq ldd nsenter openssl pgrep redis-cli setpriv unshare
	/usr/bin/python3 -c 'import yaml' || fail "python3-yaml is missing"
	make_work_dir
	mkdir "$WORK"/{bin,containers,logs,volumes}
	if [[ -n ${KVNODE:-} ]] && use_kvnode && ! quietly ldd "$KVNODE"; then
		cp "$KVNODE" "$WORK/bin/kvnode"
	else
		packaging/binary.sh "$WORK/bin/kvnode"
	fi
	mkdir "$WORK/dist"
	packaging/roots.sh "$WORK/dist"
	env -i PATH="$WORK/bin:$PATH" HOME="$WORK" WORK="$WORK" \
		unshare --net --pid --mount-proc --kill-child internal/dev/scripts/containers.sh --isolated "$@" &
	wait $! || {
		find "$WORK/logs" -type f -exec tail -v -n 12 {} + >&2
		exit 1
	}
}

play() {
	local scenario
	(($$ == 1)) || fail "--isolated is only for the script's own use"
	umask 022
	# The loops in the manual have no time limit of their own.
	trap 'fail "the scenarios hang"' ALRM
	(sleep 1800 && kill -ALRM $$) &
	create_network
	build_image
	for scenario; do
		printf '\n%s\n' "$scenario"
		"scenario_$scenario"
	done
	printf '\n%d scenarios passed in %d s\n' $# "$SECONDS"
}

case $* in
'') isolate "${ALL[@]}" ;;
short) isolate "${SHORT[@]}" ;;
--isolated*) play "${@:2}" ;;
*) isolate "$@" ;;
esac
