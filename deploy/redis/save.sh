#!/bin/sh
# Saves a running Redis server's settings and users, or prints NOT SAVED and fails.
# Run it on the server's own host. The arguments are options for redis-cli:
#
#	sudo -E sh save.sh -h redis.example.com --user admin
#
# Do not run it if Redis's command line has --include or --user, which it cannot see.
# See docs/deploy/redis.md#save-a-change.

fail() {
	echo 'NOT SAVED'
	exit 1
}

if [ -n "$(redis-cli "$@" CONFIG GET aclfile | sed 1d)" ]; then
	redis-cli "$@" -e ACL SAVE || fail
fi

# With an include or a module, the rewrite prints OK, but duplicates their modules and users,
# and omits settings that have their default value. Redis may then fail to start, or evict.
file=$(redis-cli "$@" INFO server | tr -d '\r' | sed -n 's/^config_file://p')
[ "$(grep -ci '^\s*include\s' "$file")" = 0 ] || fail
[ -z "$(redis-cli "$@" MODULE LIST)" ] || fail
redis-cli "$@" -e CONFIG REWRITE || fail
