#!/bin/sh
# Saves a running Redis server's settings and users, or prints NOT SAVED and fails.
# Run it on the server's own host. The arguments are options for redis-cli:
#
#	export REDISCLI_AUTH=ADMIN_PASSWORD
#	sudo --preserve-env=REDISCLI_AUTH sh save.sh -h redis.example.com --user admin \
#		--tls --cacert ca.pem --cert cert.pem --key key.pem
#
# Do not run it if Redis's command line has --include or --user, which it cannot see.
# See docs/deploy/redis.md#save-a-change.

fail() {
	echo 'NOT SAVED'
	exit 1
}

# A rejected login prints nothing below, and would pass for a server that cannot save.
redis-cli "$@" -e PING > /dev/null || fail

if [ -n "$(redis-cli "$@" CONFIG GET aclfile | sed 1d)" ]; then
	redis-cli "$@" -e ACL SAVE || fail
fi

# With an include or a module, the rewrite prints OK, but duplicates their modules and users,
# and omits settings that have their default value. Redis may then fail to start, or evict.
file=$(redis-cli "$@" INFO server | tr -d '\r' | sed -n 's/^config_file://p')
[ "$(grep -ci '^\s*include\s' "$file")" = 0 ] || fail
[ -z "$(redis-cli "$@" MODULE LIST)" ] || fail
redis-cli "$@" -e CONFIG REWRITE || fail
