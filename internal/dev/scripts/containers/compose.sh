# Imitates Docker Compose for packaging/compose.yaml.
# shellcheck shell=bash

compose_up() {
	local services name
	services=$(read_yaml packaging/compose.yaml | jq '.[0].services')
	jq -e '[.[].ports[]] | length == (unique | length)' <<<"$services" >/dev/null || fail "two services publish the same port"
	mapfile -t SERVICES < <(jq -r 'keys[]' <<<"$services")
	for name in "${SERVICES[@]}"; do
		start_service "$name" "$(jq --arg name "$name" '.[$name] |
			. + {args: .command, env: (.environment | to_entries | map("\(.key)=\(.value)")), readOnly: .read_only}' <<<"$services")"
	done
	for name in "${SERVICES[@]}"; do await 120 "$name passes its health check" service_is_healthy "$name"; done
}

compose_down() {
	local name
	for name in "${SERVICES[@]}"; do stop_container "$name"; done
}

# start_service NAME JSON
start_service() {
	local volume path options
	create_container "$1" "$2"
	while IFS=: read -r volume path; do
		# A new named volume gets its owner and mode from the image.
		[[ -d $WORK/volumes/$volume ]] || cp -a "$ROOTFS$path" "$WORK/volumes/$volume"
		mount_volume "$1" "$WORK/volumes/$volume" "$path"
	done < <(describe "$1" '.volumes[]?')
	while IFS=: read -r path options; do
		mount -t tmpfs -o "noexec,$options" tmpfs "$WORK/containers/$1/root$path"
	done < <(describe "$1" '.tmpfs[]?')
	publish "$1" "$1"
	start_container "$1"
}

service_is_healthy() {
	local -a check
	require_running "$1"
	mapfile -t check < <(describe "$1" '.healthcheck.test[]')
	[[ ${check[0]} == CMD ]] || fail "the health check of $1 needs a shell, and the image has none"
	run_in "$1" "${check[@]:1}" &>"$WORK/logs/health"
}

# published SERVICE: the address to which its published port leads.
published() { echo "${ADDRESS[$1]}:$(describe "$1" '.ports[0] | split(":")[-1]')"; }
