#!/bin/sh
# Stops the node when the package goes, and not when it is upgraded. dpkg says "remove"; rpm says how many versions stay.
set -e

case $1 in
remove | 0)
	for unit in kvnode-backup kvnode; do
		if [ -d /run/systemd/system ]; then systemctl stop "$unit"; fi
		if command -v systemctl >/dev/null; then systemctl disable "$unit" || true; fi
	done
	;;
esac
