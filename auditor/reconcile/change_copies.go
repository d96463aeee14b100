package reconcile

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"signet/auditor/keychange"
	"signet/auditor/vaultlog"
	"signet/vaultkeys/transit"
)

// copies tracks keys that were imported or restored under other names or into other transit
// mounts. Any such key could be a copy of one of Signet's keys, and could therefore sign
// valid tokens.
type copies struct {
	cfg      *Config
	findings *findings

	imported map[foreignKey]*importedKey
	// ownKeyLeaked is true if one of Signet's keys may have left Vault. In that case
	// [Config.isCopy] cannot rule out a copy, because the copy may hold a version that
	// Vault no longer lists for the original key.
	ownKeyLeaked bool
}

// A foreignKey is a transit key that is not Signet's. Every key in another mount is
// foreign.
type foreignKey struct {
	mount string // ends in a slash; empty for Signet's mount
	key   string // empty for restores that do not name a key
}

type importedKey struct {
	restores []*Finding // one finding per import or restore
	// accepted is true if an auditor accepted the latest import or restore. The acceptance
	// covers the key's signatures until the key is imported or restored again.
	accepted bool
	// bySender aggregates the signing requests that no acceptance covers, so that a stranger's
	// request is not listed under an operator's name. Beyond maxFindings requests, the rest
	// join those of lastSender, which bounds memory.
	bySender    map[aggregateKey]*Finding
	lastSender  aggregateKey
	numRequests int
	// separate holds the signing requests that are accepted or outside the audit period. An
	// aggregate has the ID of its first request, which must not accept the others.
	separate []*Finding
}

func (c *copies) evaluate(e *vaultlog.Entry, r *keychange.Request) {
	id := foreignKey{mount: e.Mount, key: r.Key}
	signing := e.Verb == "sign" || e.Verb == "hmac"
	switch {
	case r.Action == keychange.Restore || r.Action == keychange.Import:
		c.addImport(e, r, id)
	case signing && c.imported[id] != nil:
		c.addSignature(c.imported[id], e, r)
	case signing && c.imported[foreignKey{mount: e.Mount}] != nil: // the restore named no key, so Vault used the name in the backup
		c.addSignature(c.imported[foreignKey{mount: e.Mount}], e, r)
	}
}

func (c *copies) addImport(e *vaultlog.Entry, r *keychange.Request, id foreignKey) {
	key := c.imported[id]
	if key == nil {
		key = &importedKey{bySender: map[aggregateKey]*Finding{}}
		c.imported[id] = key
	}
	f := newFinding(keyRisks[r.Action].kind, e, "a possible copy of one of Signet's keys was imported or restored")
	f.Key = e.Mount + r.Key
	key.restores = append(key.restores, f)
	key.accepted = c.cfg.accepts(f)
}

func (c *copies) addSignature(key *importedKey, e *vaultlog.Entry, r *keychange.Request) {
	if key.accepted {
		return
	}
	f := newFinding(UndeclaredSignature, e, "signed with an imported or restored key that may be a copy of one of Signet's keys")
	f.Key = e.Mount + r.Key
	if !c.cfg.inPeriod(e.Time) || c.cfg.mayAccept(e.ID) {
		if len(key.separate) < maxFindings {
			key.separate = append(key.separate, f)
		}
		return
	}

	if key.numRequests++; key.numRequests <= maxFindings {
		key.lastSender = aggregateKey{role: e.Role, displayName: e.DisplayName, address: e.RemoteAddress}
	}
	f = cmp.Or(key.bySender[key.lastSender], f)
	f.addRequest(requestOf(e), 1)
	key.bySender[key.lastSender] = f
}

// finish reports the keys that may be copies. A key in another mount that cannot be checked is
// only inconclusive, because it most likely belongs to another team.
func (c *copies) finish(ctx context.Context) {
	byName := func(a, b foreignKey) int { return cmp.Compare(a.mount+a.key, b.mount+b.key) }

	for _, id := range slices.SortedFunc(maps.Keys(c.imported), byName) {
		key := c.imported[id]
		copied, known := c.cfg.isCopy(ctx, id)
		maybeCopy := copied || c.ownKeyLeaked
		switch {
		case known && !maybeCopy:
		case id.mount != "" && !maybeCopy && !slices.ContainsFunc(key.restores, c.cfg.accepts):
			for _, f := range key.restores {
				f.Kind = NotEvaluated
				f.Description = "the key " + f.Key + " was imported or restored into another mount, and could not be compared with Signet's keys; " +
					"accept the finding if the key's owner confirms its origin"
				c.findings.add(f)
			}
		default:
			for _, f := range slices.Concat(key.restores, key.separate, slices.Collect(maps.Values(key.bySender))) {
				c.findings.add(f)
			}
		}
	}
}

// isCopy reports whether any version of the given key shares a public key with one of
// Signet's keys. The result is inconclusive (known is false) if Vault is unavailable or
// does not return all the keys that must be compared.
//
// If the restore did not name a key, isCopy searches id's mount for keys with the same
// names as Signet's. If none of them matches, the result is inconclusive, because the
// restored key could have any other name.
func (c *Config) isCopy(ctx context.Context, id foreignKey) (copied, known bool) {
	if c.Vault == nil {
		return false, false
	}

	mount := cmp.Or(id.mount, c.Filter.Mount)
	// HMAC keys have no public key, and the auditor's policy covers only listed keys.
	unreadable := func(k Key) bool { return k.HMAC || k.unlisted }
	signingKeys := slices.DeleteFunc(slices.Clone(c.Keys), unreadable)

	if id.key == "" {
		for _, key := range signingKeys {
			if intersect(c.publicKeys(ctx, c.Filter.Mount, key.Name), c.publicKeys(ctx, mount, key.Name)) {
				return true, true
			}
		}
		return false, false
	}

	suspect := c.publicKeys(ctx, mount, id.key)
	known = len(suspect) > 0 && !slices.Contains(suspect, "") // a version without a public key cannot be compared
	for _, key := range signingKeys {
		own := c.publicKeys(ctx, c.Filter.Mount, key.Name)
		if intersect(own, suspect) {
			return true, true
		}
		known = known && len(own) > 0
	}
	return false, known
}

func intersect(a, b []string) bool {
	return slices.ContainsFunc(a, func(text string) bool { return slices.Contains(b, text) })
}

// publicKeys returns the public key of each version of the named key, or nil if the key
// cannot be read.
func (c *Config) publicKeys(ctx context.Context, mount, name string) (all []string) {
	var data transit.KeyData
	if _, err := c.Vault.Read(ctx, transit.Paths{Mount: mount}.Key(name), &data); err != nil {
		return nil
	}
	for _, version := range data.Keys {
		all = append(all, version.PublicKey)
	}
	return all
}
