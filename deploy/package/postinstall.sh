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
	# A replica would not come back if the new version rejects its configuration. The check skips
	# the secrets, because only the service has its environment.
	if systemctl is-active --quiet signet.service &&
		! problems=$(/usr/bin/signet serve --check --without-secrets --config /etc/signet/signet.yaml 2>&1); then
		printf '%s\n' "$problems" "signet: the previous version keeps running; fix the configuration, then install the package again" >&2
		exit 1
	fi
	systemctl try-restart signet.service signet-keeper.service || echo "signet: restart failed; see systemctl status signet" >&2
fi
