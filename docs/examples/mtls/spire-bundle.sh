#!/bin/sh
# Copies SPIRE's bundle for a certificate rule's ca_cert; see docs/integrate/mtls.md#spire. It needs a
# SPIRE agent on the host, and a user that is registered as a workload. If the agent is unavailable,
# the previous bundle stays in place.
set -e
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
spire-agent api fetch x509 -silent -write "$dir"
install -m 644 "$dir/bundle.0.pem" /etc/signet/spire-ca.new
mv /etc/signet/spire-ca.new /etc/signet/spire-ca.pem
