#!/usr/bin/env bash
# The .deb of dist/ on a bare Debian that is booted with systemd, in a container without a network: install, demo, start, join a second node, put, reload,
# upgrade, crash, back up, remove, purge. The commands are those of docs/start/installing.md. Debian comes from this machine's apt source, or from MIRROR.
#
# Usage: internal/dev/scripts/deb.sh     as root on Debian, after packaging/dist.sh; needs the packages debootstrap and systemd-container
# BASE=DIR keeps the bare Debian there for the next run.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/lib-debian.sh

readonly PAGE=docs/start/installing.md

# admin ARGUMENT...: run the command line with the token that the package has made.
admin() { inside kvnode --token-file /etc/kvnode/root.token "$@"; }

unit() { inside systemctl show kvnode --value --property "$1"; }

has_value() { [[ $(admin --addr "127.0.0.1:$1" get fruit apple 2>/dev/null) == red ]]; }

logged() { [[ $(inside journalctl -u kvnode) == *"$1"* ]]; }

install_package() {
	follow "Install a package"
	[[ $(unit ActiveState) == inactive ]] || fail "the package starts the node by itself"
	ok "installed: $(inside kvnode version)"
	[[ -f $ROOT/usr/share/doc/kvnode/plugins/sdk/rust/README.md ]] || fail "the manual lacks the pages that it links to"
	inside kvnode demo >"$WORK/demo.log" 2>&1 </dev/null || fail "the installed kvnode does not finish its demo"
	ok "the installed kvnode merges the conflicts of its demo"
	follow "Configure and start"
	[[ $(inside stat -c %U "/proc/$(unit MainPID)") == kvnode ]] || fail "the node does not run as its own user"
	ok "the service is ready, and runs as the user kvnode"
	if quietly inside kvnode table ls; then fail "the node serves without a login"; fi
	if quietly inside runuser -u nobody -- cat /etc/kvnode/root.token; then fail "another account can read the root token"; fi
	ok "only root can log in"
	[[ $(inside dpkg-query --status kvnode) != *Conffiles* ]] || fail "an upgrade could replace the configuration, and turn logins off"
}

join_second() {
	inside systemd-run --quiet --unit second --uid kvnode --service-type notify kvnode start --name second \
		--http 127.0.0.1:7071 --route 127.0.0.1:6223 --join 127.0.0.1:6222 --storage memory \
		--users /etc/kvnode/users.yaml --cluster-secret-file /var/lib/kvnode/cluster.secret
	{
		admin table create fruit --handler set-union --storage memory
		admin put fruit apple red
		admin table create kept
		admin put kept pear green
	} >>"$WORK/commands.log" 2>&1
	await 30 "a second node joins, and has what was put at the first" has_value 7071
}

upgrade() {
	local pid settings
	pid=$(unit MainPID) settings=$(cat "$ROOT"/etc/kvnode/*)
	inside systemctl reload kvnode
	await 30 "a reload reads the configuration again" logged "configuration reloaded"
	offer_later
	follow "Install a package"
	[[ $(inside dpkg-query --show kvnode) == *+later ]] || fail "the later package is not installed"
	[[ "$(unit MainPID) $(unit UnitFileState)" == "$pid enabled" ]] || fail "the upgrade has stopped, restarted or disabled the node"
	[[ $(cat "$ROOT"/etc/kvnode/*) == "$settings" ]] || fail "the upgrade has changed the configuration, the users or the token"
	ok "an upgrade keeps the process and the configuration"
	follow "Upgrade"
	[[ $(unit MainPID) != "$pid" ]] || fail "the node has not restarted"
	has_value 7070 || fail "the node is ready without its table in memory"
	ok "after a restart it has its table in memory again"
}

reload_mistake() {
	echo 'no-such-setting: 1' >>"$ROOT/etc/kvnode/kvnode.yaml"
	if inside systemctl reload kvnode 2>>"$WORK/commands.log"; then fail "a reload succeeds with a mistake in the file"; fi
	sed -i '$d' "$ROOT/etc/kvnode/kvnode.yaml"
	has_value 7070 || fail "a reload that fails stops the node"
	ok "a reload fails with a mistake in the file, and the node keeps serving"
}

is_back() { [[ "$(unit NRestarts) $(unit ActiveState)" == "1 active" ]] && has_value 7070; }

# crash: at SIGQUIT a Go program ends as after a panic, with exit code 2.
crash() {
	inside systemctl kill --signal QUIT kvnode
	await 60 "after a crash the node comes back by itself" is_back
}

back_up() {
	inside install -d -o kvnode /srv/backup
	inside install -m 600 -o kvnode /etc/kvnode/root.token /etc/kvnode/backup.token
	printf '%s\n' DESTINATION=/srv/backup KVNODE_TOKEN_FILE=/etc/kvnode/backup.token 'OPTIONS=--keep 7d' >"$ROOT/etc/kvnode/backup.env"
	inside systemctl enable --quiet --now kvnode-backup
	await 30 "the unit kvnode-backup writes a backup to a folder" quietly inside kvnode backup verify /srv/backup
}

remove() {
	local pid follower left
	pid=$(unit MainPID)
	follower=$(inside systemctl show kvnode-backup --value --property MainPID)
	inside systemctl stop second
	inside apt-get remove -y kvnode >>"$WORK/commands.log" 2>&1
	inside test ! -e "/proc/$pid" || fail "the node outlives its package"
	inside test ! -e "/proc/$follower" || fail "the follower outlives its package"
	[[ -e $ROOT/var/lib/kvnode/members.json && -e $ROOT/etc/kvnode/kvnode.yaml ]] || fail "removing deletes data or configuration"
	ok "removing stops the node, and keeps data and configuration"
	follow "Remove"
	left=$(find "$ROOT"/{etc,usr,var/lib} -name '*kvnode*')
	[[ -z $left ]] || fail "purging leaves $left"
	ok "purging leaves no file"
}

start_debian systemd,ca-certificates # which the package recommends
install_package
join_second
upgrade
reload_mistake
crash
back_up
remove
