#!/bin/sh
# Stops the node when the package goes, and not when it is upgraded. dpkg says "remove"; rpm says how many versions stay.
set -e

case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then systemctl stop kvnode; fi
	if command -v systemctl >/dev/null; then systemctl disable kvnode || true; fi
	;;
esac
