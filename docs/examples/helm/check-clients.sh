#!/bin/sh
# Validates a pull request's values.yaml and clients/*.yaml, shows how they change access, and
# runs the rules' tests in the directory tests.
# Run it in a checkout of the merge commit, with helm, yq and docker.
#
# It renders each side's signet.yaml, and overrides its absolute clients.file for the old side.
set -e
image=${1:?usage: check-clients.sh SIGNET_IMAGE}

git worktree add --detach base HEAD^
render() {
  mkdir "$2" "$2/clients"
  helm template signet deploy/chart --values "$1/values.yaml" > all.yaml
  yq -r 'select(.kind == "ConfigMap" and .metadata.name == "signet") | .data["signet.yaml"]' all.yaml > "$2/signet.yaml"
  yq -r 'select(.kind == "ConfigMap" and .metadata.name == "signet-clients") | .data["clients.yaml"] // "clients: []"' all.yaml > "$2/clients/clients.yaml"
  if [ -d "$1/clients" ]; then cp "$1"/clients/*.yaml "$2/clients"; fi
}
render base old
render . new
signet() { docker run --rm -v "$PWD/old:/old:ro" -v "$PWD/new:/etc/signet:ro" "$image" "$@"; }
signet serve --check --without-secrets --config /etc/signet/signet.yaml
signet client diff /old/signet.yaml /etc/signet/signet.yaml --old-clients /old/clients
if [ -d tests ]; then
  cp -R tests new/tests
  signet client test --config /etc/signet/signet.yaml /etc/signet/tests
else
  echo "The repository has no tests for its rules."
fi
