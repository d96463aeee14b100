#!/bin/sh
# Prints Markdown with the help of each signet command and of signet-dev. Run it in the repository's
# root. Usage: GO=go VERSION=1.2.3 help.sh
set -eu
# The flags match those in install.sh, so that the program is linked only once.
$GO run -trimpath -ldflags "-X main.version=$VERSION" -tags manual ./cmd/signet -
printf '### signet-dev\n\n```text\n'
$GO run -trimpath ./cmd/signet-dev --help
echo '```'
