#!/bin/sh
# Starts the services in docker-compose.yml in the background, waits until both replicas can sign,
# and prints a command that requests a token. Run it through `make up`, which sets COMPOSE.
set -eu
cd "$(dirname "$0")/.."

fail() {
	printf 'make up: %s\n' "$*" >&2
	exit 1
}

present() { docker image inspect "$1" >/dev/null 2>&1; }

command -v curl >/dev/null || fail "curl is not installed"

# Prefer the images from `make images`, so that nothing needs to be pulled.
if present signet-vault:dev; then export VAULT_IMAGE="${VAULT_IMAGE:-signet-vault:dev}"; fi
if present signet-redis:dev; then export REDIS_IMAGE="${REDIS_IMAGE:-signet-redis:dev}"; fi
$COMPOSE up --detach || fail "cannot start the containers; if Docker cannot pull images, run \`make images\` first"

deadline=$(($(date +%s) + 120))
for replica in signet-1 signet-2; do
	ops=$($COMPOSE port $replica 9090) && [ -n "$ops" ] || fail "$replica is not running: see \`$COMPOSE logs $replica\`"
	until curl --fail --silent --noproxy '*' --max-time 5 --output /dev/null "http://$ops/readyz/sign"; do
		[ "$(date +%s)" -lt "$deadline" ] || fail "$replica is not ready after 2 minutes: see \`$COMPOSE logs init $replica\`"
		sleep 1
	done
done

secret=$(sed -n 's/^# *client secret *//p' deploy/compose/clients.yaml)
cat <<END

Signet is running. \`$COMPOSE logs\` shows the logs, and \`make down\` stops it. To get a token:

  curl --noproxy 127.0.0.1 -u demo:$secret http://$($COMPOSE port signet-1 8080)/oauth2/token -d grant_type=client_credentials
END
