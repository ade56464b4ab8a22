#!/bin/sh
# Starts and restarts nothing: nodes that all restart at once lose their tables in memory.
set -e

getent group kvnode >/dev/null || groupadd --system kvnode
getent passwd kvnode >/dev/null ||
	useradd --system --gid kvnode --home-dir /var/lib/kvnode --no-create-home --shell /usr/sbin/nologin kvnode
[ -d /var/lib/kvnode ] || install -d -o kvnode -g kvnode -m 0700 /var/lib/kvnode
[ -e /etc/kvnode/kvnode.yaml ] || [ "${1:-}" != configure ] || install -m 0644 /usr/share/kvnode/kvnode.yaml /etc/kvnode/kvnode.yaml

# dpkg names the previous version, if there was one; rpm says how many versions are installed now. After a removal,
# rpm counts from one again, but the data is still there.
is_first_installation() {
	{ [ "$1 $2" = "configure " ] || [ "$1" = 1 ]; } && [ -z "$(ls -A /var/lib/kvnode)" ]
}

has_users() { [ -e /etc/kvnode/users.yaml ] || grep -q '^users:' /etc/kvnode/kvnode.yaml; }

# The setting is not in the packaged file, because an upgrade would then turn users on at a node whose clients have no tokens.
if is_first_installation "${1:-}" "${2:-}" && ! has_users; then
	(umask 077 && kvnode user add root --admin '*' --token --users /etc/kvnode/users.yaml >/etc/kvnode/root.token)
	chgrp kvnode /etc/kvnode/users.yaml
	chmod 640 /etc/kvnode/users.yaml
	printf '\nusers: users.yaml\n' >>/etc/kvnode/kvnode.yaml
	echo "To log in as kvnode's administrator: export KVNODE_TOKEN_FILE=/etc/kvnode/root.token"
fi

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload || true
if systemctl is-active --quiet kvnode; then
	echo "kvnode still runs its earlier version. Restart one node at a time: systemctl restart kvnode"
else
	echo "Check /etc/kvnode/kvnode.yaml, then start kvnode: systemctl enable --now kvnode"
fi
