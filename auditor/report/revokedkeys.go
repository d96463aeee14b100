package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"signet/audit"
)

// A RevokedKey is a key version that was either revoked explicitly or retired while its
// tokens may still have been valid.
type RevokedKey struct {
	Ring    string    `json:"ring"`
	Version int       `json:"version"`
	KID     string    `json:"kid,omitempty"` // empty if no record mentions the version
	Time    time.Time `json:"time"`
	// User is the OS user who ran the revoking command. It is empty if the record of that
	// command was not among the inputs, or if several different commands fit.
	User string `json:"user,omitempty"`
	// Identity is the Vault identity that retired the version. It is set only if Vault's
	// audit log shows that the version's tokens may still have been valid at the time.
	Identity string `json:"identity,omitempty"`
	Actor    string `json:"actor,omitempty"` // Identity in detail
	// StatedReason is the value of the command's --reason flag.
	StatedReason string `json:"stated_reason,omitempty"`
	// Logout is set if `signet sessions revoke-all` retired this version of the refresh token MAC
	// key. Without that command's record, newer versions may have kept their sessions.
	Logout bool `json:"-"`
}

// revocations collects evidence of revoked keys from both Vault's audit log and the
// issuance records, since either may be missing.
type revocations struct {
	retirements map[string][]*retirement // by key, oldest first
	retiredBy   map[version]*retirement

	macKey   string          // see [Config.MACKey]
	commands []*audit.Record // records of `signet keys revoke` and `signet sessions revoke-all`
	versions map[version]versionRecords
	byKID    map[string]version
}

// versionRecords holds what the issuance records say about a key version.
type versionRecords struct {
	kid       string
	retiredAt time.Time // when a replica first saw that the version was retired, or zero
}

// observe adds a record from the reporting period.
func (rs *revocations) observe(r *audit.Record) {
	revokes := r.Kind == audit.KeysRevoke || r.Kind == audit.SessionsRevokeAll
	if r.Event == audit.EventCommand && revokes && len(rs.commands) < maxChanges {
		rs.commands = append(rs.commands, new(*r))
	}

	if r.KID == "" || r.KeyVersion == 0 {
		return
	}
	v := version{r.Ring, r.KeyVersion}
	info, known := rs.versions[v]
	if !known && len(rs.versions) >= maxVersions {
		return
	}

	info.kid = cmp.Or(info.kid, r.KID)
	if r.Event == audit.EventKeys && r.Kind == ringRetired && info.retiredAt.IsZero() {
		info.retiredAt = r.Time
	}
	rs.versions[v] = info
	if !known {
		rs.byKID[r.KID] = v
	}
}

// addKID learns a version's kid from a record of any period. Vault does not list the kid of
// an HS256 version, and an auditor may not derive it, so the records are the only source.
func (c *Collector) addKID(r *audit.Record) {
	v := version{r.Ring, r.KeyVersion}
	wasRevoked, known := c.kidRevoked[v]
	if r.KID == "" || r.KeyVersion == 0 || (!known && len(c.kidRevoked) >= maxVersions) {
		return
	}
	// A re-created key reuses version numbers. An alarm may name the former key's kid, so
	// only a signature shows that the version now has another kid.
	signed := r.Event == audit.EventToken || r.Event == audit.EventCanary
	c.kidRevoked[v] = slices.Contains(c.cfg.RevokedKIDs, r.KID) || (wasRevoked && !signed)
}

// hasRevokedKID reports whether the kid of v is in [Config.RevokedKIDs]. It prefers what
// was read from Vault to the records. The known result is false if neither gives the kid.
func (c *Collector) hasRevokedKID(v version) (revoked, known bool) {
	if revoked, known = c.key(v.ring).revoked[v.number]; !known {
		revoked, known = c.kidRevoked[v]
	}
	return revoked, known
}

// addRetirement adds a change that retired the versions in the range [from, to).
func (rs *revocations) addRetirement(change *Change, from, to int) {
	if from >= to || len(rs.retirements[change.Key]) >= maxVersions {
		return
	}
	r := &retirement{Change: *change, from: from, to: to}
	rs.retirements[r.Key] = append(rs.retirements[r.Key], r)
	for n := from; n < to && len(rs.retiredBy) < maxVersions; n++ {
		// Restoring a lowered minimum retires a version again, but is never an emergency.
		if v := (version{r.Key, n}); r.Emergency || rs.retiredBy[v] == nil {
			rs.retiredBy[v] = r
		}
	}
}

// keys returns the revoked versions in chronological order.
func (rs *revocations) keys() (out []RevokedKey) {
	all := maps.Clone(rs.versions)
	for v := range rs.retiredBy {
		all[v] = rs.versions[v]
	}

	for v, info := range all {
		key := RevokedKey{Ring: truncate(v.ring), Version: v.number, KID: truncate(info.kid)}
		commands := rs.commandsFor(v)
		switch r := rs.retiredBy[v]; {
		case r != nil && r.Emergency:
			key.Time, key.Identity, key.Actor = r.Time, r.Name(), r.Describe()
		case len(commands) > 0:
			key.Time = commands[0].Time.UTC()
		default:
			continue
		}
		key.User, key.StatedReason = revoker(commands)
		key.Logout = len(commands) > 0 && commands[0].Kind == audit.SessionsRevokeAll
		out = append(out, key)
	}

	slices.SortFunc(out, func(a, b RevokedKey) int {
		return cmp.Or(a.Time.Compare(b.Time), strings.Compare(a.Ring, b.Ring), a.Version-b.Version)
	})
	return out
}
