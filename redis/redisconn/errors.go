package redisconn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"signet/internal/netfault"
)

// isAccessDenied reports whether the server rejected the credentials or denied the
// command. Retrying does not help.
func isAccessDenied(err error) bool {
	return hasErrorPrefix(err, "WRONGPASS", "NOAUTH", "NOPERM")
}

// IsAuthError reports whether the password was missing or wrong.
func IsAuthError(err error) bool { return hasErrorPrefix(err, "WRONGPASS", "NOAUTH") }

// IsFull reports whether Redis rejected a write because it is out of memory.
func IsFull(err error) bool { return hasErrorPrefix(err, "OOM") }

func hasErrorPrefix(err error, prefixes ...string) bool {
	reply, ok := errors.AsType[redis.Error](err)
	if !ok {
		return false
	}
	// Redis 6.2 puts a script's position before the error of a command that it ran.
	wrapped := redis.HasErrorPrefix(reply, "Error running script")
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return redis.HasErrorPrefix(reply, prefix) || (wrapped && strings.Contains(reply.Error(), ": -"+prefix))
	})
}

// isUnknownCommand reports whether the server lacks the command. A Sentinel lacks all commands
// that use keys.
func isUnknownCommand(err error) bool { return hasErrorPrefix(err, "unknown command") }

const masterNameRemedy = "if redis.addresses names a Sentinel, set redis.master_name"

// Remedy returns advice for an error that suggests a wrong setting, or "" for any other error.
func Remedy(err error) string {
	switch {
	case errors.Is(err, errSentinelDenied):
		return "check redis.sentinel_username and redis.sentinel_password, which do not default to Redis's credentials, " +
			"and compare the user's permissions with deploy/redis/sentinel.conf"
	case errors.Is(err, errNotSentinel):
		return "list the Sentinels in redis.addresses, or remove redis.master_name"
	case errors.Is(err, errUnknownPrimary):
		return "set redis.master_name to the name that follows `sentinel monitor` in the Sentinels' configuration"
	case isUnknownCommand(err):
		return masterNameRemedy + "; otherwise, use a server that has this command"
	case isAccessDenied(err): // a Sentinel rejects Redis's credentials in the same words as Redis does
		return "check redis.username and redis.password, and compare the user's permissions with deploy/redis/users.acl; " +
			"ACL LOG shows what was denied; " + masterNameRemedy
	}
	return ""
}

// ExplainTimeout adds a likely cause if err is the timeout of a request that uses TLS. A
// request gives up before its dial does, so it never receives the handshake's own error.
func ExplainTimeout(err error, usesTLS bool) error {
	if !usesTLS || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w; redis.tls is set, and a port without TLS also causes this timeout", err)
}

// DescribeFault describes why a test write failed, in words that complete a sentence
// starting with "Redis". It returns "" if err is nil.
func DescribeFault(err error) string {
	switch {
	case err == nil:
		return ""
	case IsFull(err):
		return "is out of memory"
	case errors.Is(err, errSentinelDenied):
		return "has Sentinels that require a valid redis.sentinel_username and redis.sentinel_password"
	case errors.Is(err, errNotSentinel):
		return "is not a Sentinel, but redis.master_name is set"
	case IsAuthError(err):
		return "is rejecting Signet's user name or password"
	case isAccessDenied(err):
		return "is denying access to Signet's ACL user"
	case hasErrorPrefix(err, "NOREPLICAS"):
		return "has too few replicas"
	case redis.IsReadOnlyError(err):
		return "is a read-only replica"
	case hasErrorPrefix(err, "MISCONF"):
		return "is rejecting writes because it cannot save its data"
	case hasErrorPrefix(err, "LOADING"):
		return "is still loading its data"
	case hasErrorPrefix(err, "CLUSTERDOWN"):
		return "reports that its cluster is down"
	case hasErrorPrefix(err, "MOVED"):
		return "is a cluster node, but redis.cluster is not set"
	case hasErrorPrefix(err, "This instance has cluster support disabled"):
		return "is not a cluster, but redis.cluster is set"
	case errors.Is(err, errUnknownPrimary):
		return "has no primary with the name in redis.master_name"
	case errors.Is(err, errNoMajority):
		return "has Sentinels that disagree about the primary"
	case errors.Is(err, errNoHandshake):
		return "is not responding to the TLS handshake, and may not use TLS on the configured port"
	case isUnknownCommand(err):
		return "lacks a command that Signet needs, and may be a Sentinel, which requires redis.master_name"
	case hasErrorPrefix(err, ""): // any other error reply
		return "is rejecting Signet's test write"
	}
	return netfault.NotResponding
}
