#!/bin/sh
# Usage: progress.sh COMMAND...
#
# Runs a command, and says every 30 seconds that it is still running. `go test` reports packages
# in order, so it is silent for as long as a slow package takes.
#
# The command replaces this shell, so it receives the signals and sets the exit code.
(
	seconds=0
	while sleep 1 && kill -0 $$ 2>/dev/null; do
		seconds=$((seconds + 1))
		[ $((seconds % 30)) -ne 0 ] || printf 'still testing after %d min %02d s ...\n' $((seconds / 60)) $((seconds % 60))
	done
) &
exec "$@"
