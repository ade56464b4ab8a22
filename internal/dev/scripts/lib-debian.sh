# A bare Debian that is booted with systemd, in a container without a network. A script sources this file after lib.sh.
# shellcheck shell=bash

# start_debian PACKAGE,...: boot it with these packages, and with the .deb of dist/ in /srv. ROOT is its file system, and INIT its first process.
start_debian() {
	((EUID == 0)) || fail "run me as root"
	need debootstrap systemd-nspawn nsenter pgrep dpkg-deb
	ARCH=$(dpkg --print-architecture)
	compgen -G "dist/kvnode_*_$ARCH.deb" >/dev/null || fail "dist/ has no package: run 'make dist'"
	WORK=$(mktemp -d /var/tmp/kvnode-deb.XXXXXX)
	ROOT=$WORK/root
	trap cleanup EXIT
	trap 'exit 130' INT TERM
	bootstrap "$1"
	boot
	cp dist/kvnode_*_"$ARCH".deb "$ROOT/srv"
}

cleanup() {
	local code=$?
	trap - EXIT
	set +e
	if ((code != 0)); then
		tail -n 20 "$WORK"/*.log >&2
		[[ -z ${INIT:-} ]] || inside journalctl --no-pager -n 40 -u kvnode -u kvnode-backup -u second -u caddy >&2
	fi
	[[ -z ${CONTAINER:-} ]] || kill "$CONTAINER"
	wait
	rm -rf --one-file-system "$WORK"
	exit "$code"
}

# shellcheck disable=SC2016 # apt fills in its format
bootstrap() {
	local base=${BASE:-$ROOT} suite mirror
	suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
	mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' "Codename: $suite" "Origin: Debian" | sed -n 1p)}
	[[ -n $mirror ]] || fail "apt knows no source of Debian $suite: run 'apt-get update', or set MIRROR"
	[[ -d $base ]] || debootstrap --variant=minbase --include="$1" "$suite" "$base" "$mirror" >"$WORK/debootstrap.log" 2>&1
	[[ $base == "$ROOT" ]] || cp -a "$base" "$ROOT"
	ok "a bare Debian $suite"
}

boot() {
	local -a unit=()
	[[ -d /run/systemd/system ]] || unit=(--keep-unit) # nobody here could make one
	systemd-nspawn --directory "$ROOT" --machine "kvnode-$$" --boot --private-network --register=no --link-journal=no "${unit[@]}" \
		>"$WORK/boot.log" 2>&1 </dev/null &
	CONTAINER=$!
	await 60 "it is booted" booted
}

booted() {
	INIT=$(pgrep -P "$CONTAINER" -x systemd) && inside systemctl is-active --quiet multi-user.target 2>/dev/null
}

inside() { timeout 120 nsenter --target "$INIT" --all env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive "$@"; }

# follow HEADING: do what the page PAGE says there, as root.
follow() {
	local commands
	commands=$(blocks "$PAGE" "$1")
	inside bash -euo pipefail -c "cd /srv; ${commands//sudo /}" >>"$WORK/commands.log" 2>&1 </dev/null || fail "the commands under \"$1\""
}

# offer_later replaces the package by a copy with a higher version.
offer_later() {
	dpkg-deb --raw-extract "$ROOT"/srv/*.deb "$WORK/later"
	sed -i 's/^Version: .*/&+later/' "$WORK/later/DEBIAN/control"
	rm "$ROOT"/srv/*.deb
	dpkg-deb -Znone --build "$WORK/later" "$ROOT/srv" >/dev/null
}
