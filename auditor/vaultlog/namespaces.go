package vaultlog

import (
	"path"
	"slices"
	"strings"
	"sync"

	"signet/auditor/logscan"
)

// A Target is what a request manages in or above Signet's namespace. Vault logs such a
// request only in the namespace that received it, which is usually an ancestor.
type Target int

// The targets of a request. A deployment in the root namespace has only NoTarget.
const (
	NoTarget        Target = iota
	TargetMount            // a mount or auth method in Signet's namespace, named by its path from an ancestor
	TargetNamespace        // Signet's namespace, or one that contains it
	TargetLock             // the API lock of such a namespace
)

// setTarget sets e.Target, given the namespace to which e.NonTransitPath is relative. For a
// [TargetMount], it makes that path relative to Signet's namespace.
func (m *matcher) setTarget(e *Entry, namespace string) {
	if mount, ok := strings.CutPrefix(e.NonTransitPath, "sys/mounts/"); ok && namespace != m.Namespace {
		if mount, ok = strings.CutPrefix(path.Join("/", namespace, mount), "/"+m.Namespace+"/"); ok {
			e.Target, e.NonTransitPath = TargetMount, "sys/mounts/"+mount
		}
	}

	name, ok := strings.CutPrefix(e.NonTransitPath, "sys/namespaces/")
	if !ok || m.Namespace == "" {
		return
	}
	name, lock := strings.CutPrefix(strings.TrimSuffix(name, "/delete-sealed"), "api-lock/lock")
	switch containsSignet := strings.HasPrefix("/"+m.Namespace+"/", path.Join("/", namespace, name)+"/"); {
	case containsSignet && lock:
		e.Target = TargetLock
	case containsSignet:
		e.Target = TargetNamespace
	}
}

// isPerNamespace reports whether path names a mount, policy, role or login. An ancestor has
// its own, even if they have the same names as Signet's.
func isPerNamespace(path string) bool {
	prefixes := []string{"auth/", "sys/auth/", "sys/mounts", "sys/polic"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// An Ancestor is a namespace above Signet's.
type Ancestor struct {
	Path    string       // empty for the root namespace
	Entries logscan.Span // its first and last entry in [Filter.Period]; zero if there are none
	// Signed is set if a token with one of Signet's policies asked to sign there, in a mount with
	// the same path as Signet's.
	Signed bool
}

// WrongNamespaceNote returns a hint for a search that found no signature in Signet's namespace, or ""
// if the log gives no reason for one. It proves nothing, because the root namespace may hold
// another deployment with the same name.
func (s *Stats) WrongNamespaceNote() string {
	if len(s.Ancestors) == 0 || !s.Ancestors[0].Signed {
		return ""
	}
	return "Vault's audit log has Signet's signing requests in the root namespace, but vault.namespace or VAULT_NAMESPACE selects another; " +
		"if the server is Vault Community, which ignores namespaces, remove the setting and unset the variable"
}

// ancestors tracks when each ancestor logged requests. It is safe for concurrent use.
type ancestors struct {
	period logscan.Span

	mu  sync.Mutex
	all []Ancestor // starting with the root namespace
}

func newAncestors(filter *Filter) *ancestors {
	a := &ancestors{period: filter.Period}
	if filter.Namespace != "" {
		names := strings.Split(filter.Namespace, "/")
		for depth := range names {
			a.all = append(a.all, Ancestor{Path: strings.Join(names[:depth], "/")})
		}
	}
	return a
}

// add adds an entry of the given ancestor. It ignores device tests and hash requests, because
// even a log that is limited to one tenant can have them.
func (a *ancestors) add(e *Entry, namespace string, signed bool) {
	inPeriod := !e.Time.Before(a.period.From) && (a.period.To.IsZero() || !e.Time.After(a.period.To))
	if !inPeriod || e.NonTransitPath == deviceTestPath || strings.HasPrefix(e.NonTransitPath, "sys/audit-hash/") {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range a.all {
		if a.all[i].Path == namespace {
			a.all[i].Entries.Widen(e.Time)
			a.all[i].Signed = a.all[i].Signed || signed
		}
	}
}

func (a *ancestors) list() []Ancestor {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.all)
}
