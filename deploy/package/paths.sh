#!/bin/sh
# Rejects paths that cannot be used in systemd units. Usage: paths.sh PREFIX SYSCONFDIR
for path in "$@"; do
	case $path in
	*[!A-Za-z0-9/._+-]*) problem='contains characters other than letters, digits and / . _ + -' ;;
	/*) continue ;;
	*) problem='is not absolute' ;;
	esac
	echo "make install: the path '$path' $problem; see PREFIX, SYSCONFDIR and DESTDIR in docs/deploy/packaging.md#install-without-a-package" >&2
	exit 2
done
