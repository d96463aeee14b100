#!/bin/sh
# Completes dist/dev, the content of the signet-dev package and archive. `make package` has already
# built dist/dev/signet-dev and dist/root.
set -eu
export CGO_ENABLED=0
cd "$(dirname "$0")/../.."
# signet-dev runs the signet binary in its own directory. With its own copy, it does not depend on
# the signet package, which creates a user and needs systemd.
cp dist/root/usr/bin/signet LICENSE dist/dev
deploy/package/licenses.sh dist/dev/licenses ./cmd/signet ./cmd/signet-dev
chmod -R u=rwX,go=rX dist/dev # regardless of the umask
