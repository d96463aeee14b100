#!/bin/sh
# Mimics the entrypoint of the official redis image. If the first argument is an option or a
# config file, the command is assumed to be redis-server. Protected mode is disabled, because
# the container network provides the isolation. The caller's options come last, so they take
# precedence.
set -eu
case "${1:-}" in
-* | *.conf) set -- redis-server "$@" ;;
esac
if [ "${1:-}" = redis-server ]; then
	shift
	case "${1:-}" in
	-v | --version | -h | --help) set -- redis-server "$@" ;; # must be the only argument
	'' | -*) set -- redis-server --protected-mode no "$@" ;;
	*) # the config file must come first
		file=$1
		shift
		set -- redis-server "$file" --protected-mode no "$@"
		;;
	esac
fi
exec "$@"
