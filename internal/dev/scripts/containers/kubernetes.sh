# Imitates the kubelet, the StatefulSet controller and kubectl for packaging/kubernetes. A Service has no address of its own
# here: its name resolves to its ready pods. Probes are sent when a scenario asks, not periodically.
# shellcheck shell=bash

# PODS has the pods of the StatefulSet.
declare -a PODS=()

read_manifests() {
	local file
	MANIFESTS=$(for file in $(read_yaml packaging/kubernetes/kustomization.yaml | jq -r '.[0].resources[]'); do
		read_yaml "packaging/kubernetes/$file"
	done | jq --slurp add)
}

# spec_of KIND FIELD
spec_of() { jq -r --arg kind "$1" --arg field "$2" '.[] | select(.kind == $kind) | .spec[$field]' <<<"$MANIFESTS"; }

# start_pod POD [KIND]
start_pod() {
	local spec name type path dir
	spec=$(jq --arg pod "$1" --arg kind "${2:-StatefulSet}" --arg zone "$ZONE" -f internal/dev/scripts/containers/pod.jq <<<"$MANIFESTS")
	create_container "$1" "$spec"
	while read -r name type path; do
		dir=$WORK/containers/$1/volume-$name
		case $type in
		claim) mount_claim "$1" "$WORK/volumes/$name-$1" "$path" ;;
		secret) mount_secret "$1" "$dir" "$path" ;;
		emptyDir) mkdir -m 777 "$dir" && mount_volume "$1" "$dir" "$path" ;;
		*) fail "volumes of type $type are not imitated" ;;
		esac
	done < <(describe "$1" '.mounts[] | "\(.name) \(.type) \(.mountPath)"')
	publish "$1" "$(describe "$1" .unreadyNames)"
	start_container "$1"
}

# mount_claim POD DIRECTORY PATH: a new volume belongs to root, and only fsGroup makes it writable.
mount_claim() {
	local group policy
	mkdir -p "$2/lost+found"
	read -r group policy < <(describe "$1" '.securityContext | "\(.fsGroup // 0) \(.fsGroupChangePolicy)"')
	if [[ $policy != OnRootMismatch || ! -g $2 ]]; then
		chgrp -R "$group" "$2"
		chmod -R g+rwX "$2"
		find "$2" -type d -exec chmod g+s {} +
	fi
	mount_volume "$@"
}

# mount_secret POD DIRECTORY PATH: the files belong to root, and are reached through symbolic links.
mount_secret() {
	local group mode key file
	while read -r group mode key file; do
		install -D -g "$group" -m "$(printf %o "$mode")" "$WORK/secrets/$key" "$2/..data/$file"
		ln -s "..data/$file" "$2/$file"
	done < <(describe "$1" "(.securityContext.fsGroup // 0) as \$group | .mounts[] | select(.mountPath == \"$3\").secret |
		. + .items[] | [\$group, .defaultMode, .secretName + \"/\" + .key, .path] | @tsv")
	mount_volume "$@" ro
}

# passes_probes POD: like the kubelet, this sends no login and does not verify the certificate.
passes_probes() {
	local -a urls
	require_running "$1"
	mapfile -t urls < <(describe "$1" '.probes[]')
	curl --silent --fail --fail-early --insecure --max-time 5 "${urls[@]/HOST/${ADDRESS[$1]}}" >/dev/null
}

# await_ready POD...
await_ready() {
	local pod
	for pod; do
		await 180 "$pod is ready at ${ADDRESS[$pod]}" passes_probes "$pod"
		publish "$pod" "$(describe "$pod" .readyNames)"
	done
}

# pre_stop POD: take it out of its Service, and run its hook. Kubernetes would ignore a failure.
pre_stop() {
	local -a hook
	publish "$1" "$(describe "$1" .unreadyNames)"
	sleep "$(describe "$1" '.preStop.sleep.seconds // 0')"
	mapfile -t hook < <(describe "$1" '.preStop.exec.command[]?')
	((${#hook[@]} == 0)) || run_in "$1" "${hook[@]}" &>"$WORK/logs/health" || fail "the preStop hook of $1 failed"
}

# delete_pods POD...: at the same time, so that no hook sees another of them stop.
delete_pods() {
	local pod
	for pod; do pre_stop "$pod"; done
	for pod; do stop_container "$pod"; done
}

# scale_to COUNT
scale_to() {
	[[ $(spec_of StatefulSet podManagementPolicy) == Parallel ]] || fail "only podManagementPolicy: Parallel is imitated"
	delete_pods "${PODS[@]:$1}"
	PODS=("${PODS[@]:0:$1}")
	while ((${#PODS[@]} < $1)); do
		PODS+=("kvnode-${#PODS[@]}")
		start_pod "${PODS[-1]}"
	done
}

# roll_out: replace the pods from last to first, each as soon as the previous one is ready. Each kind of table must accept
# a write while a pod is down.
roll_out() {
	local i
	for ((i = ${#PODS[@]} - 1; i >= 0; i--)); do
		delete_pods "${PODS[i]}"
		await_writes "without ${PODS[i]}"
		start_pod "${PODS[i]}"
		await_ready "${PODS[i]}"
	done
}

# create_secret NAME --from-file=[KEY=]FILE...
create_secret() {
	local item
	for item in "${@:2}"; do
		item=${item#--from-file=}
		install -D "${item#*=}" "$WORK/secrets/$1/$(basename "${item%=*}")"
	done
}

# kubectl ARGUMENT...: only the commands that the scenarios take from the manual.
kubectl() {
	case $* in
	'create secret generic '*) create_secret "${@:4}" ;;
	'exec '*' -- '*) run_in "$2" "${@:4}" ;;
	'rollout restart statefulset kvnode') roll_out ;;
	'rollout status statefulset kvnode') await_ready "${PODS[@]}" ;;
	'scale statefulset kvnode --replicas='*) scale_to "${4#*=}" ;;
	'wait pod '*' --for=delete '*) [[ ! -v RUNNER[$3] ]] ;;
	*) fail "kubectl $* is not imitated" ;;
	esac
}
