# Builds the image, and runs containers of it. A container is described by a JSON object whose optional fields
# (entrypoint, args, env, user, readOnly) override those of the image.
# shellcheck shell=bash

# RUNNER has the parent of each running container's first process.
declare -A RUNNER=()

private_buildah() { buildah --root "$WORK/images" --runroot /run/images --storage-driver vfs "$@"; }

build_image() {
	local arch
	arch=$(private_buildah info | jq -r .host.arch)
	ln "$WORK/bin/kvnode" "$WORK/dist/kvnode-linux-$arch"
	private_buildah build --quiet --pull-never --build-arg "TARGETARCH=$arch" -f packaging/Dockerfile -t kvnode:local "$WORK/dist" >/dev/null
	ROOTFS=$(private_buildah mount "$(private_buildah from --pull-never kvnode:local)")
	IMAGE=$(private_buildah inspect --type image kvnode:local | jq .OCIv1.config)
	ok "the image is built: $(du -sm "$ROOTFS" | cut -f1) MiB"
}

# read_yaml FILE: its documents as a JSON array.
read_yaml() { /usr/bin/python3 -c 'import json, sys, yaml; json.dump(list(yaml.safe_load_all(sys.stdin)), sys.stdout)' <"$1"; }

# describe CONTAINER FILTER: apply a jq filter to its description.
describe() { jq -r "$2" "$WORK/containers/$1/spec.json"; }

# create_container CONTAINER JSON
create_container() {
	local dir=$WORK/containers/$1
	mkdir "$dir"
	jq --argjson image "$IMAGE" '
		.user //= $image.User | .env = $image.Env + .env |
		.argv = if .entrypoint then .entrypoint + .args else $image.Entrypoint + (.args // $image.Cmd) end
	' <<<"$2" >"$dir/spec.json"
	cp -al "$ROOTFS" "$dir/root"
	mkdir -p "$dir"/root/{etc,proc}
	cp "$WORK/resolv.conf" "$dir/root/etc"
	mount --bind "$dir/root" "$dir/root"
	attach "$1"
}

# mount_volume CONTAINER DIRECTORY PATH [ro]
mount_volume() { mount --bind -o "X-mount.mkdir,${4:-rw}" "$2" "$WORK/containers/$1/root$3"; }

# start_container CONTAINER: its command becomes PID 1 of a new namespace.
start_container() {
	local root=$WORK/containers/$1/root user
	local -a argv variables
	mapfile -t argv < <(describe "$1" '.argv[]')
	mapfile -t variables < <(describe "$1" '.env[]')
	user=$(describe "$1" .user)
	[[ $user == [1-9]*:* ]] || fail "$1 needs a numeric user and group other than root, not $user"
	[[ $(describe "$1" .readOnly) != true ]] || mount -o remount,bind,ro "$root"
	nsenter --net="/run/netns/$1" setpriv --no-new-privs env -i "${variables[@]}" "$(command -v unshare)" \
		--pid --fork --mount-proc --root="$root" --setuid="${user%:*}" --setgid="${user#*:}" \
		"${argv[@]}" >>"$WORK/logs/$1" 2>&1 &
	RUNNER[$1]=$!
	until pgrep -P $! -u "${user%:*}" >/dev/null; do require_running "$1"; done
}

require_running() { kill -0 "${RUNNER[$1]}" 2>/dev/null || fail "$1 has exited"; }

pid_of() { pgrep -P "${RUNNER[$1]}"; }

# run_in CONTAINER COMMAND...: with its user and environment.
run_in() {
	local user
	local -a variables
	require_running "$1"
	mapfile -t variables < <(describe "$1" '.env[]')
	user=$(describe "$1" .user)
	env -i "${variables[@]}" "$(command -v nsenter)" --target "$(pid_of "$1")" --net --pid --mount --root --wd \
		--setuid="${user%:*}" --setgid="${user#*:}" "${@:2}"
}

# stop_container CONTAINER: it must exit with 0 on SIGTERM.
stop_container() {
	require_running "$1"
	kill -TERM "$(pid_of "$1")"
	timeout 120 tail --pid="${RUNNER[$1]}" -s 0.05 -f /dev/null || fail "$1 ignores SIGTERM"
	wait "${RUNNER[$1]}" || fail "$1 exited with $? on SIGTERM"
	remove_container "$1"
}

# kill_container CONTAINER: as if its machine had failed, so that its connections are not closed.
kill_container() {
	ip -netns "$1" link set eth0 down
	kill -KILL "$(pid_of "$1")"
	wait "${RUNNER[$1]}" 2>/dev/null || true
	remove_container "$1"
}

remove_container() {
	unset "RUNNER[$1]"
	detach "$1"
	umount --recursive "$WORK/containers/$1/root"
	rm -r "$WORK/containers/$1"
}
