#!/bin/sh
# Starts and restarts nothing: nodes that all restart at once lose their tables in memory.
set -e

getent group kvnode >/dev/null || groupadd --system kvnode
getent passwd kvnode >/dev/null ||
	useradd --system --gid kvnode --home-dir /var/lib/kvnode --no-create-home --shell /usr/sbin/nologin kvnode
[ -d /var/lib/kvnode ] || install -d -o kvnode -g kvnode -m 0700 /var/lib/kvnode

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload || true
if systemctl is-active --quiet kvnode; then
	echo "kvnode still runs its earlier version. Restart one node at a time: systemctl restart kvnode"
else
	echo "Check /etc/kvnode/kvnode.yaml, then start kvnode: systemctl enable --now kvnode"
fi
