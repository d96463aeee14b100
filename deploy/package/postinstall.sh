#!/bin/sh
set -e
# DPKG_ROOT is set by `dpkg --root=DIR --force-script-chrootless`.
root=${DPKG_ROOT:-}
systemd-sysusers --root="$root/" signet.conf
systemd-tmpfiles --root="$root/" --create signet.conf
# Restart running services with the new binary. Leave stopped ones alone, because there may be
# no configuration yet.
if [ -z "$root" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart signet.service signet-keeper.service || echo "signet: restart failed; see systemctl status signet" >&2
fi
