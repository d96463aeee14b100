package vaultlog

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"signet/auditor/logscan"
	"signet/internal/deployment"
	"signet/internal/transitname"
)

// A Filter selects the requests that a scan returns. Requests made with Signet's issuer or
// keeper policy always match.
type Filter struct {
	// Mount is Signet's transit mount. The default is "transit". A request to this mount
	// matches if it names a key in Keys, or names no key at all. A request for another key
	// or another transit mount matches only if it imports a key, restores a key or signs
	// with a key, because that key could be a copy of a Signet key.
	Mount string
	Keys  []string // nil selects all keys
	// RevocationLog is the log's directory, as MOUNT/data/DIRECTORY. The default depends on Name.
	RevocationLog string
	// Namespace is Signet's Vault Enterprise namespace, or empty for the root namespace.
	Namespace string
	// Period limits only [Stats.Ancestors]. A zero time leaves that end unbounded.
	Period logscan.Span
	// Name is the deployment name, which is the prefix of Signet's policy and role names.
	// The default is "signet".
	Name deployment.Name
	// Prefilter, if not nil, reports whether a raw line needs to be parsed. It must be safe
	// for concurrent use.
	Prefilter func(line []byte) bool
}

// LogMount returns the path of the KV engine that holds the revocation log.
func (f *Filter) LogMount() string {
	mount, _ := transitname.LogMount(f.RevocationLog)
	return mount
}

// concernsLog reports whether a path in Signet's namespace names the revocation log, the settings
// of its engine, or that engine's mount.
func (m *matcher) concernsLog(requestPath string) bool {
	if strings.HasPrefix(requestPath+"/", "sys/mounts/"+m.logMount) {
		return true
	}
	rest, ok := strings.CutPrefix(requestPath, m.logMount)
	if !ok {
		return false
	}
	endpoint, secret, _ := strings.Cut(rest, "/") // such as data, metadata or destroy
	return endpoint == "config" || strings.HasPrefix(path.Clean("/"+secret), m.logDirectory)
}

// keyPosition maps each transit verb to the number of path segments between the verb and
// the key name. For example, the number is 0 for sign/KEY and 1 for export/signing-key/KEY.
// On Signet's mount, requests with any other verb always match the filter. See
// https://developer.hashicorp.com/vault/api-docs/secret/transit.
var keyPosition = map[string]int{
	"keys":    0,
	"sign":    0,
	"verify":  0,
	"hmac":    0,
	"encrypt": 0,
	"decrypt": 0,
	"rewrap":  0,
	"backup":  0,
	"restore": 0,
	"datakey": 1,
	"export":  1,
}

// systemPaths lists the path prefixes of the non-transit requests, other than those for
// policies and roles, that can affect keys, key permissions or audit logging. It omits
// sys/audit-hash, which is read-only and which auditors call once for every hashed value.
var systemPaths = []string{
	"sys/audit/", "sys/mounts", "sys/auth/", "sys/remount", "sys/plugins/catalog/", "sys/storage/raft/snapshot",
	"sys/storage/raft/bootstrap/answer", "sys/replication/", "sys/raw", "sys/config/auditing", "sys/generate-root/update",
	"sys/generate-root-token/update",
}

const rootPolicy = "root"

// A matcher is a normalized Filter.
type matcher struct {
	Filter                           // Mount ends in a slash; Namespace has its slashes trimmed
	policyPrefix   string            // prefix of the deployment's policy names
	rolePaths      []string          // substrings of the deployment's role paths
	signetPolicies []string          // policies that grant use of Signet's keys
	roleTitles     map[string]string // maps a role to a title such as "the issuer"
	ancestors      *ancestors
	logMount       string // ends in a slash
	logDirectory   string // within the engine; starts and ends with a slash
}

func newMatcher(filter Filter) *matcher {
	filter.Mount = cmp.Or(strings.Trim(filter.Mount, "/"), "transit") + "/"
	filter.Namespace = strings.Trim(filter.Namespace, "/")
	name := cmp.Or(filter.Name, deployment.Default)
	prefix := string(name) + "-"
	filter.RevocationLog = cmp.Or(filter.RevocationLog, name.RevocationLog())
	return &matcher{
		Filter:         filter,
		ancestors:      newAncestors(&filter),
		logMount:       filter.LogMount() + "/",
		logDirectory:   strings.TrimPrefix(filter.RevocationLog, filter.LogMount()+"/data") + "/",
		policyPrefix:   prefix,
		rolePaths:      []string{"/role/" + prefix, "/certs/" + prefix},
		signetPolicies: []string{name.Issuer(), name.Keeper()},
		roleTitles:     map[string]string{name.Issuer(): "the issuer", name.Keeper(): "the keeper", name.Auditor(): "an auditor"},
	}
}

// classify reports whether e matches the filter. It also sets e's path components and role
// title.
func (m *matcher) classify(e *Entry) bool {
	hasSignetPolicy := func(policies []string) bool {
		return slices.ContainsFunc(policies, func(policy string) bool { return slices.Contains(m.signetPolicies, policy) })
	}

	if !e.isUser {
		e.title = m.roleTitles[strings.ToLower(e.Role)]
	}

	namespace := strings.Trim(e.Namespace, "/")
	path, inNamespace, visible := m.relativePath(namespace, e.Path)
	if !visible {
		return false
	}
	e.HasSignetPolicy = inNamespace && hasSignetPolicy(e.Policies) // policy names are scoped to a namespace

	// Mounts are also scoped to a namespace.
	if inNamespace {
		if subpath, ok := strings.CutPrefix(path, m.Mount); ok {
			e.Verb, e.Key, e.Rest = splitPath(subpath)
			concernsKeys := len(m.Keys) == 0 || e.Key == "" || slices.Contains(m.Keys, e.Key)
			return concernsKeys || e.HasSignetPolicy || e.mayUseCopiedKey()
		}
		// The logged mount point includes the namespace, but the path need not.
		if subpath, ok := strings.CutPrefix(path, trimDir(e.mountPoint, m.Namespace)); ok && e.mountPoint != "" { // another transit mount
			e.Mount = e.mountPoint
			e.Verb, e.Key, e.Rest = splitPath(subpath)
			return e.HasSignetPolicy || e.mayUseCopiedKey()
		}
	}

	e.NonTransitPath = path
	if inNamespace {
		namespace = m.Namespace
	} else {
		signs := strings.HasPrefix(path, m.Mount+"sign/") || strings.HasPrefix(path, m.Mount+"hmac/")
		m.ancestors.add(e, namespace, signs && hasSignetPolicy(e.Policies))
	}
	m.setTarget(e, namespace)

	grantsSignetPolicy := inNamespace && hasSignetPolicy(e.Granted)
	if !grantsSignetPolicy && !slices.Contains(e.Granted, rootPolicy) {
		e.Granted = nil
	}
	affectsSignet := (inNamespace || !isPerNamespace(path)) && m.matchSystemPath(path)
	e.ConcernsLog = inNamespace && m.concernsLog(path)
	return affectsSignet || e.ConcernsLog || e.Granted != nil || e.HasSignetPolicy || e.Target != NoTarget
}

// mayUseCopiedKey reports whether e imports a key, restores a key or signs with a key. Any
// such key could be a copy of a Signet key.
func (e *Entry) mayUseCopiedKey() bool {
	switch e.Verb {
	case "restore", "sign", "hmac":
		return true
	case "keys":
		return strings.HasPrefix(e.Rest, "import")
	}
	return false
}

// relativePath returns a request's path relative to Signet's namespace. The path may
// include part of the namespace. For example, a request for a/transit/sign/KEY in the
// namespace "team" addresses the namespace "team/a".
//
// The inNamespace result reports whether the path addresses Signet's namespace. The visible
// result reports whether the request was sent to Signet's namespace or to one of its
// ancestors. Ancestors matter because audit devices are configured there.
func (m *matcher) relativePath(namespace, path string) (rel string, inNamespace, visible bool) {
	path = trimDir(path, namespace)
	if namespace == m.Namespace {
		return path, true, true
	}
	// pathToSignet leads from the request's namespace down to Signet's namespace. It equals
	// m.Namespace if the request's namespace is the root, or is not an ancestor of Signet's
	// namespace.
	pathToSignet := trimDir(m.Namespace, namespace)
	ancestor := pathToSignet != "" && (namespace == "" || pathToSignet != m.Namespace)
	if !ancestor {
		return "", false, false
	}
	rel = trimDir(path, pathToSignet)
	// The request addresses Signet's namespace only if its path starts with pathToSignet.
	return rel, rel != path, true
}

func trimDir(path, dir string) string {
	if rest, ok := strings.CutPrefix(path, dir+"/"); ok && dir != "" {
		return rest
	}
	return path
}

func (m *matcher) matchSystemPath(path string) bool {
	if name, _ := PolicyName(path); name != "" {
		return strings.HasPrefix(name, m.policyPrefix)
	}
	if strings.HasPrefix(path, "auth/") {
		path = strings.ToLower(path)                    // role names are case-insensitive
		setsTrust := strings.HasSuffix(path, "/config") // configures which credentials the auth method trusts
		return setsTrust || slices.ContainsFunc(m.rolePaths, func(part string) bool { return strings.Contains(path, part) })
	}
	return path == "sys/audit" || slices.ContainsFunc(systemPaths, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// PolicyName returns the name of the ACL policy that a request for requestPath affects, or
// "" if there is none. Like Vault (vault/policy_store.go), it trims and lowercases the name.
//
// Vault also cleans the name as a path, but only for its policy cache. A write to
// "./NAME" therefore replaces the policy NAME until the cache entry is evicted, and leaves
// the stored policy unchanged. The stored result is false for such a name.
func PolicyName(requestPath string) (name string, stored bool) {
	for _, prefix := range []string{"sys/policies/acl/", "sys/policy/"} {
		if rest, ok := strings.CutPrefix(requestPath, prefix); ok {
			sanitized := strings.ToLower(strings.TrimSpace(rest))
			name = path.Clean("/" + sanitized)[1:]
			return name, name == sanitized
		}
	}
	return "", false
}

// splitPath splits a path that is relative to a transit mount into the verb, the key name
// and the remaining segments. A segment between the verb and the key name becomes part of
// the remainder, so export/signing-key/KEY yields "export", "KEY" and "signing-key".
func splitPath(subpath string) (verb, key, rest string) {
	verb, rest, _ = strings.Cut(subpath, "/")
	position, ok := keyPosition[verb]
	if !ok {
		return verb, "", rest
	}
	prefix := ""
	if position > 0 {
		prefix, rest, _ = strings.Cut(rest, "/")
	}
	key, rest, _ = strings.Cut(rest, "/")
	if prefix != "" {
		rest = strings.Trim(prefix+"/"+rest, "/")
	}
	return verb, key, rest
}
