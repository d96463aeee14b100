#!/bin/sh
# Usage: containers.sh COMMAND...
#
# Pulls the images of Vault and Redis if they are missing, and runs a `go test` command that
# starts them with testcontainers. Run it through `make test-containers`.
set -eu

fail() {
	printf 'make test-containers: %s\n' "$*" >&2
	exit 1
}

# pull IMAGE VARIABLE: pulls the image unless Docker has it.
pull() {
	docker image inspect "$1" >/dev/null 2>&1 || docker pull "$1" ||
		fail "cannot pull $1; set $2 to an image that Docker has or can pull, or run \`make test\`, which needs none"
}

command -v docker >/dev/null || fail "docker is not installed; install it, or run \`make test\`, which does not need it"
docker version >/dev/null || fail "cannot reach the Docker daemon; start it, or run \`make test\`, which does not need it"

export VAULT_IMAGE="${VAULT_IMAGE:-hashicorp/vault:1.21}" REDIS_IMAGE="${REDIS_IMAGE:-redis:7}"
pull "$VAULT_IMAGE" VAULT_IMAGE
pull "$REDIS_IMAGE" REDIS_IMAGE

# testcontainers ignores Docker contexts, so name the daemon that has the images.
host=${DOCKER_HOST:-$(docker context inspect --format '{{.Endpoints.docker.Host}}' 2>/dev/null || true)}
case $host in
unix://*) export DOCKER_HOST="$host" ;;
esac

# Ryuk mounts the daemon's socket, which has another path inside a virtual machine. The daemon
# runs in one on macOS and with Colima.
case $(uname -s):$host in
Darwin:* | *colima*) export TESTCONTAINERS_DOCKER_SOCKET_OVERRIDE="${TESTCONTAINERS_DOCKER_SOCKET_OVERRIDE:-/var/run/docker.sock}" ;;
esac

echo "Tests that need the embedded Vault are skipped; \`make test\` runs them."
export SIGNET_TEST_BACKEND=docker SIGNET_DEVSTACK_BIN=none
exec "$@"
