#!/bin/sh
set -e
# If the package is being removed rather than upgraded, dpkg passes "remove" and rpm passes 0.
case $1 in
remove | 0)
	if [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]; then
		systemctl disable --now signet.service signet-keeper.service signet-audit-reconcile.timer signet-audit-watch.service
	fi
	;;
esac
