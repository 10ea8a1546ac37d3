#!/bin/sh
# For a removal, dpkg passes "remove" and rpm passes 0. An upgrade leaves the node running.
set -e
case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl stop holdfast-backup.timer holdfast-backup.service holdfast-backup-dir.timer holdfast-backup-dir.service holdfast
	fi
	if command -v systemctl >/dev/null; then
		systemctl --quiet disable holdfast-backup.timer holdfast-backup-dir.timer holdfast || true
	fi
	;;
esac
