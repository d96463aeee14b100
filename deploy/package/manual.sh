#!/bin/sh
# Writes DIR/manual.html from the pages in DIR, which is the repository or an installed copy of its
# manual. Usage: GO=go VERSION=1.2.3 manual.sh DIR
set -eu
export CGO_ENABLED=0
unset GOOS GOARCH # the programs run on this host
cd "$(dirname "$0")/../.."
help=$(deploy/package/manual/help.sh)
printf '%s\n' "$help" | $GO run -trimpath ./deploy/package/manual "$1" "$VERSION"
