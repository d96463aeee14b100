#!/bin/sh
# Prints the GOTOOLCHAIN value for the Makefile, which is the toolchain named in go.mod. If that
# toolchain cannot be downloaded, the script warns and prints "local", which selects the installed Go.
set -u
GO=${GO:-go}
wanted=$(sed -n 's/^toolchain //p' "$(dirname "$0")/../go.mod")
cd / # inside a module, Go would also honor the toolchain line in go.mod

# limit SECONDS COMMAND...: runs a command with a timeout. Not every system has timeout(1).
limit() {
	limit=$1 left=$1
	shift
	"$@" &
	while kill -0 $! 2>/dev/null; do
		if [ "$left" -eq 0 ]; then
			kill $!
			echo "timed out after $limit seconds" >&2
		fi
		left=$((left - 1))
		sleep 1
	done
	wait $!
}

if GOPROXY=off GOTOOLCHAIN=$wanted $GO version >/dev/null 2>&1; then
	echo "$wanted"
	exit
fi
export GOTOOLCHAIN=local
# Go waits forever for an unresponsive proxy, so probe it with a small request first.
module=golang.org/toolchain@v0.0.1-$wanted.$($GO env GOHOSTOS)-$($GO env GOHOSTARCH)
if problem=$(limit 10 $GO list -m "$module" 2>&1); then
	echo "make: downloading $wanted ..." >&2
	if problem=$(GOTOOLCHAIN=$wanted limit 600 $GO version 2>&1); then
		echo "$wanted"
		exit
	fi
fi
cat >&2 <<END
make: cannot download $wanted: $problem
make: falling back to the installed $($GO env GOVERSION), which may lack security fixes. \`make TOOLCHAIN=local\` skips the download.
END
echo local
