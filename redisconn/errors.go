package redisconn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"signet/internal/netfault"
)

// IsAccessDenied reports whether the server rejected the credentials or denied the
// command. Retrying does not help.
func IsAccessDenied(err error) bool {
	return hasErrorPrefix(err, "WRONGPASS", "NOAUTH", "NOPERM")
}

// IsAuthError reports whether the password was missing or wrong.
func IsAuthError(err error) bool { return hasErrorPrefix(err, "WRONGPASS", "NOAUTH") }

// IsFull reports whether Redis rejected a write because it is out of memory.
func IsFull(err error) bool { return hasErrorPrefix(err, "OOM") }

func hasErrorPrefix(err error, prefixes ...string) bool {
	reply, ok := errors.AsType[redis.Error](err)
	return ok && slices.ContainsFunc(prefixes, func(prefix string) bool { return redis.HasErrorPrefix(reply, prefix) })
}

// AccessDeniedRemedy is the advice to give an operator when [IsAccessDenied] is true.
const AccessDeniedRemedy = "check redis.username and redis.password, and compare the user's permissions with deploy/redis/users.acl; ACL LOG shows what was denied"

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
	case IsAuthError(err):
		return "is rejecting Signet's user name or password"
	case IsAccessDenied(err):
		return "is denying access to Signet's ACL user"
	case errors.Is(err, ErrNotReplicated), hasErrorPrefix(err, "NOREPLICAS"):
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
	case hasErrorPrefix(err, ""): // any other error reply
		return "is rejecting Signet's test write"
	}
	return netfault.NotResponding
}
