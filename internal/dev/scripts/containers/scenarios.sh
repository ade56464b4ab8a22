# The scenarios. Those for Kubernetes share a cluster, and each leaves it with three healthy nodes.
# shellcheck shell=bash

readonly MANUAL=$PWD/packaging/kubernetes/README.md

# follow HEADING: run the commands that the manual shows there.
follow() {
	local commands
	commands=$(blocks "$MANUAL" "$1")
	eval "$commands"
}

# anonymous ARGUMENT...: kvnode without the address, CA and token of the Kubernetes cluster.
anonymous() { env -i "$WORK/bin/kvnode" "$@"; }

# restores COMMAND...: with this client, create the table pets, back it up, drop it and restore it.
restores() {
	{
		"$@" table create pets
		"$@" put pets cat soft
		"$@" backup "$WORK/pets.kvnode" pets --force
		"$@" table drop pets
		"$@" restore "$WORK/pets.kvnode"
	} &>>"$WORK/logs/client"
	[[ $("$@" get pets cat) == soft ]] || fail "the restored table lacks its key"
	ok "a restore works, so the temporary directory is writable"
}

# The default command, which must refuse to serve without users, a restore, SIGHUP and SIGTERM.
scenario_image() {
	local status
	trusts_public_cas
	create_container open '{}'
	(start_container open) 2>/dev/null || true # it may have exited already
	await 60 "the image does not start without users" grep -q -- '--insecure' "$WORK/logs/open"
	create_container single '{"env": ["KVNODE_INSECURE=true"]}'
	start_container single
	run_in single kvnode cluster health --wait 2m >"$WORK/logs/health"
	status=$(awk '/^(Name|Uid|NSpid|CapEff):/ { print $NF }' "/proc/$(pid_of single)/status" | xargs)
	[[ $status == 'kvnode 65532 1 0000000000000000' ]] || fail "name, user, PID and capabilities are $status"
	restores anonymous --addr "${ADDRESS[single]}"
	kill -HUP "$(pid_of single)"
	await 60 "as an unprivileged PID 1, the node reloads on SIGHUP" grep -q 'configuration reloaded' "$WORK/logs/single"
	stop_container single
}

# No public server can be reached from here, so this looks for the CAs of the large providers and buckets where Go reads them.
trusts_public_cas() {
	local subjects name
	subjects=$(openssl storeutl -noout -text -certs "$ROOTFS/etc/ssl/certs/ca-certificates.crt" | grep Subject:)
	for name in 'ISRG Root X1' 'Amazon Root CA 1' 'GTS Root R1' 'DigiCert Global Root G2'; do
		[[ $subjects == *"$name"* ]] || fail "the image does not trust $name"
	done
	[[ -z $(find "$ROOTFS/etc/ssl" ! -perm -o=r -o -type d ! -perm -o=x) ]] || fail "the image's user cannot read the CA certificates"
}

# Three nodes pass their health checks, and share a restored table.
scenario_compose() {
	compose_up
	restores anonymous --addr "$(published a)"
	[[ $(anonymous get pets cat --addr "$(published c)") == soft ]] || fail "c lacks what was written at a"
	await 30 "b answers a Redis client" redis-cli -e -h "${ADDRESS[b]}" -p "$(describe b '.ports[1] | split(":")[-1]')" PING
	compose_down
}

# New Compose containers start on the old volumes.
scenario_recreate() {
	compose_up
	anonymous table create bank --consistency strong --addr "$(published a)" &>>"$WORK/logs/client"
	anonymous put bank anna 100 --addr "$(published b)" &>>"$WORK/logs/client"
	compose_down
	compose_up
	[[ $(anonymous get bank anna --addr "$(published c)") == 100 ]] || fail "the new containers lack the data"
	ok "new containers have the data of the old ones"
	compose_down
}

# need_cluster: the first start, in which the pods' names appear only after all pods have started.
need_cluster() {
	local code=0
	((${#PODS[@]} == 0)) || return 0
	read_manifests
	mkdir "$WORK/operator"
	cd "$WORK/operator" || exit
	follow "Create the Secret" &>>"$WORK/logs/client"
	cd "$OLDPWD" || exit
	umask 022
	export KVNODE_ADDR=kvnode.default.svc
	freeze_dns
	scale_to "$(spec_of StatefulSet replicas)"
	thaw_dns
	await_ready "${PODS[@]}"
	create_tables &>>"$WORK/logs/client"
	await_writes "after the first start"
	restores kvnode
	run_in kvnode-0 kvnode get pets cat &>>"$WORK/logs/client" || code=$?
	((code == 6)) || fail "a read with the token of the preStop hook exits with $code, want 6"
}

# The first start, and a rolling update under writes.
scenario_update() {
	need_cluster
	start_writer
	follow Update
	stop_writer
	check_cluster
}

# lose_volume POD
lose_volume() {
	kill_container "$1"
	rm -r "$WORK/volumes/data-$1"
}

# replace_and_evict POD OTHER: as soon as POD is ready on a new volume, the disruption budget allows evicting OTHER. Only the
# preStop hook keeps the majority then.
replace_and_evict() {
	need_cluster
	lose_volume "$1"
	start_pod "$1"
	await_ready "$1"
	delete_pods "$2"
	await_writes "without $2"
	start_pod "$2"
	await_ready "$2"
	check_cluster
}

# Pod 0 loses its volume. As soon as it is ready, another pod is evicted, and writes must still succeed.
scenario_volume() { replace_and_evict kvnode-0 kvnode-1; }

# Pods 1 and 2 lose their volumes in turn, under writes.
scenario_volumes() {
	need_cluster
	start_writer
	replace_and_evict kvnode-1 kvnode-2
	replace_and_evict kvnode-2 kvnode-0
	stop_writer
	check_cluster
}

# start_replicas REVISION
start_replicas() {
	local pod
	mapfile -t REPLICAS < <(seq -f "kvnode-replicas-$1-%g" "$(spec_of Deployment replicas)")
	for pod in "${REPLICAS[@]}"; do start_pod "$pod" Deployment; done
	await_ready "${REPLICAS[@]}"
}

# check_replicas: each in turn is the only pod of their Service.
check_replicas() {
	local pod
	for pod in "${REPLICAS[@]}"; do publish "$pod" ""; done
	for pod in "${REPLICAS[@]}"; do
		publish "$pod" "$(describe "$pod" .readyNames)"
		KVNODE_ADDR=kvnode-replicas await_writes "through $pod"
		await 60 "$pod has all writes" has_writes kvnode-replicas.default.svc --read local
		publish "$pod" ""
	done
}

# Reads and writes through each replica.
scenario_replicas() {
	local pod
	need_cluster
	start_replicas first
	check_replicas
	for pod in "${REPLICAS[@]}"; do stop_container "$pod"; done
}

# The replicas keep following while every node is replaced.
scenario_failover() {
	need_cluster
	start_replicas second
	roll_out
	check_replicas
	delete_pods "${REPLICAS[@]}"
	check_cluster
}

# No name resolves for 30 seconds, and a name still leads to a pod's old address.
scenario_dns() {
	local pod
	need_cluster
	lose_volume kvnode-0
	for pod in "${PODS[@]}"; do publish "$pod" ""; done
	freeze_dns
	start_pod kvnode-0
	sleep 30 # the usual lifetime of a cached answer
	! passes_probes kvnode-0 || fail "kvnode-0 is ready, alone and empty"
	ok "an empty pod is not ready while no name resolves"
	thaw_dns
	await_ready kvnode-1 kvnode-2 kvnode-0
	check_cluster
	freeze_dns
	kill_container kvnode-1
	start_pod kvnode-1
	await_ready kvnode-1
	ok "a pod rejoins while its name still leads to its old address"
	thaw_dns
	check_cluster
}

# The probes pass without a majority. All pods are killed, and only the table in memory is lost.
scenario_outage() {
	local pod
	need_cluster
	kill_container kvnode-1
	kill_container kvnode-2
	! kvnode put strong refused value &>>"$WORK/logs/client" || fail "a strong table accepts writes without a majority"
	await 60 "the last node passes its probes without a majority" passes_probes kvnode-0
	kill_container kvnode-0
	: >"$WORK/acknowledged/memory" # that table does not survive the loss of all nodes
	for pod in "${PODS[@]}"; do start_pod "$pod"; done
	await_ready "${PODS[@]}"
	await_writes "after all pods were killed"
	check_cluster
}

# With the defaults of Kubernetes, a pod gets variables such as KVNODE_PORT, and each mount makes all files group-writable.
scenario_defaults() {
	need_cluster
	MANIFESTS=$(jq 'del(.[].spec.template.spec | values | .enableServiceLinks, .securityContext.fsGroupChangePolicy)' <<<"$MANIFESTS")
	roll_out
	grep -qz ^KVNODE_PORT=tcp: "/proc/$(pid_of kvnode-0)/environ" || fail "kvnode-0 has no service links"
	read_manifests
	check_cluster
}

has_shard() { [[ $(kvnode table shards sharded) == *"$1"* ]]; }

scale_up() {
	follow "Scale up"
	await 300 "kvnode-3 has a shard" has_shard kvnode-3
	await 300 "kvnode-4 has a shard" has_shard kvnode-4
	check_cluster
}

# From three nodes to five and back, under writes.
scenario_scale() {
	need_cluster
	start_writer
	scale_up
	follow "Scale down"
	stop_writer
	check_cluster
	rm -r "$WORK"/volumes/data-kvnode-{3,4}
}

# Two mistakes: scaling down without preparation, and scaling up with the volumes of forgotten nodes.
scenario_mistakes() {
	need_cluster
	scale_up
	scale_to 3
	! kvnode cluster health &>"$WORK/logs/health" || fail "the cluster is healthy with two members missing"
	scale_up
	follow "Scale down"
	await_writes "while the old volumes are unused"
	scale_up
	follow "Scale down"
	check_cluster
	rm -r "$WORK"/volumes/data-kvnode-{3,4}
}
