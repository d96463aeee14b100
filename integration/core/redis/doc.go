// Package redis tests the configuration files in deploy/redis against real Redis servers.
// The ACL users in those files must have exactly the permissions that Signet, the Redis
// replicas and the Sentinels need.
package redis
