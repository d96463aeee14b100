#!/bin/sh
set -e

# dpkg passes "configure", and leaves the package unconfigured if this script fails. rpm regards it as installed.
case ${1:-} in
configure) finish='dpkg --configure signet' ;;
*) finish='systemctl try-restart signet signet-keeper' ;;
esac

# check UNIT COMMAND: exits if UNIT is running, but would not come back from a restart.
check() {
	systemctl is-active --quiet "$1" || return 0
	# Only the service has the variables that {env: NAME} refers to.
	skip=
	if grep -qsw env /etc/signet/signet.yaml; then
		skip=--without-secrets
	fi
	problems=$(/usr/bin/signet "$2" --check $skip --config /etc/signet/signet.yaml 2>&1) && return
	printf '%s\n' "$problems" "signet: $1 keeps running the previous version, but would fail after a restart; fix the configuration, then run \`$finish\`" >&2
	exit 1
}

# DPKG_ROOT is set by `dpkg --root=DIR --force-script-chrootless`.
root=${DPKG_ROOT:-}
systemd-sysusers --root="$root/" signet.conf
systemd-tmpfiles --root="$root/" --create signet.conf
# Restart running services with the new binary. Leave stopped ones alone, because there may be
# no configuration yet.
if [ -z "$root" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	check signet.service serve
	check signet-keeper.service keeper
	systemctl try-restart signet.service signet-keeper.service || echo "signet: restart failed; see systemctl status signet" >&2
fi
