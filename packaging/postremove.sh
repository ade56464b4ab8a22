#!/bin/sh
# Only dpkg's purge deletes the data. The user stays, since files elsewhere may belong to it.
set -e

if [ "$1" = purge ]; then
	rm -rf /etc/kvnode /var/lib/kvnode || true # a mount point stays, empty
fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
