#!/bin/sh
set -e

# dpkg passes "configure", and leaves the package unconfigured if this script fails. rpm regards it as installed.
case ${1:-} in
configure) finish='dpkg --configure signet' ;;
*) finish='systemctl try-restart signet signet-keeper signet-audit-watch' ;;
esac

# A check writes to this file, because `systemd-run --pipe` would need D-Bus.
report=/run/signet-check

# run_as UNIT ARG...: runs systemd-run with the user and the variables of UNIT, including its overrides.
run_as() {
	unit=$1
	shift
	while IFS= read -r setting; do
		set -- "--property=$setting" "$@"
	done <<END
$(systemctl show --property=User,Group,SupplementaryGroups,Environment,EnvironmentFiles "$unit" |
		sed '/=$/d; s/^EnvironmentFiles=\(.*\) (ignore_errors=.*/EnvironmentFile=-\1/; s/\\\([$`]\)/\1/g')
END
	rm -f $report
	systemd-run --quiet --collect --property=Type=oneshot --property=StandardOutput=file:$report "$@"
}

# keep UNIT: shows why UNIT must not restart, and exits.
keep() {
	cat $report >&2
	echo "signet: $1 keeps running the previous version, and may not come back from a restart; fix what failed, then run \`$finish\`" >&2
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
	config=--config=/etc/signet/signet.yaml

	if systemctl is-active --quiet signet.service; then
		run_as signet.service /usr/bin/signet serve --check $config || keep signet.service
	fi
	if systemctl is-active --quiet signet-keeper.service; then
		run_as signet-keeper.service /usr/bin/signet keeper --check $config || keep signet-keeper.service
	fi
	# An alarm or blindness must not stop the upgrade. `audit status` prints its result unless it
	# cannot read the configuration or the watch's state, in which case the watch would not start.
	if systemctl is-active --quiet signet-audit-watch.service; then
		run_as signet-audit-watch.service --property='SuccessExitStatus=1 3' /usr/bin/signet audit status -o json $config || true
		grep -q '^{' $report || keep signet-audit-watch.service
	fi
	rm -f $report

	systemctl try-restart signet.service signet-keeper.service signet-audit-watch.service ||
		echo "signet: restart failed; see systemctl status 'signet*'" >&2
fi
