package report

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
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
	// User is the OS user who ran `signet keys revoke`. It is empty if the record of that
	// command was not among the inputs.
	User string `json:"user,omitempty"`
	// Identity is the Vault identity that retired the version. It is set only if Vault's
	// audit log shows that the version's tokens may still have been valid at the time.
	Identity string `json:"identity,omitempty"`
	Actor    string `json:"actor,omitempty"` // Identity in detail
	// StatedReason is the value of the command's --reason flag.
	StatedReason string `json:"stated_reason,omitempty"`
}

// revocations collects evidence of revoked keys from both Vault's audit log and the
// issuance records, since either may be missing.
type revocations struct {
	inVaultLog map[version]RevokedKey
	commands   []audit.Record // records of `signet keys revoke` commands
	versions   map[version]versionRecords
}

// versionRecords holds what the issuance records say about a key version.
type versionRecords struct {
	kid       string
	retiredAt time.Time // when a replica first saw that the version was retired, or zero
}

// observe adds a record from the reporting period.
func (rs *revocations) observe(r *audit.Record) {
	if r.Event == audit.EventCommand && r.Kind == audit.KeysRevoke && len(rs.commands) < maxChanges {
		rs.commands = append(rs.commands, *r)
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
}

// addKID learns a version's kid from a record of any period. Vault does not list the kid of
// an HS256 version, and an auditor may not derive it, so the records are the only source.
func (c *Collector) addKID(r *audit.Record) {
	v := version{r.Ring, r.KeyVersion}
	wasRevoked, known := c.kidRevoked[v]
	if r.KID == "" || r.KeyVersion == 0 || !known && len(c.kidRevoked) >= maxVersions {
		return
	}
	// A re-created key reuses version numbers. An alarm may name the former key's kid, so
	// only a signature shows that the version now has another kid.
	signed := r.Event == audit.EventToken || r.Event == audit.EventCanary
	c.kidRevoked[v] = slices.Contains(c.cfg.RevokedKIDs, r.KID) || wasRevoked && !signed
}

// hasRevokedKID reports whether the kid of v is in [Config.RevokedKIDs]. It prefers what
// was read from Vault to the records. The known result is false if neither gives the kid.
func (c *Collector) hasRevokedKID(v version) (revoked, known bool) {
	if revoked, known = c.key(v.ring).revoked[v.number]; !known {
		revoked, known = c.kidRevoked[v]
	}
	return revoked, known
}

// addEmergency adds the versions in the range [from, to), which the given change retired
// before their tokens had expired.
func (rs *revocations) addEmergency(change *Change, from, to int) {
	for n := from; n < to && len(rs.inVaultLog) < maxVersions; n++ {
		rs.inVaultLog[version{change.Key, n}] = RevokedKey{Time: change.Time, Identity: change.Name(), Actor: change.Describe()}
	}
}

// keys returns the revoked versions in chronological order.
func (rs *revocations) keys() (out []RevokedKey) {
	all := maps.Clone(rs.inVaultLog)
	for v, info := range rs.versions {
		command := rs.commandFor(v, info)
		if command == nil {
			continue
		}
		key := all[v]
		key.Time, key.User = cmp.Or(key.Time, command.Time.UTC()), truncate(command.User)
		key.StatedReason = truncate(command.StatedReason())
		all[v] = key
	}
	for v, key := range all {
		key.Ring, key.Version, key.KID = truncate(v.ring), v.number, truncate(rs.versions[v].kid)
		out = append(out, key)
	}
	slices.SortFunc(out, func(a, b RevokedKey) int {
		return cmp.Or(a.Time.Compare(b.Time), strings.Compare(a.Ring, b.Ring), a.Version-b.Version)
	})
	return out
}

// commandTail is how long a command usually continues after it has retired a version. Its
// record is written when it ends.
const commandTail = 2 * time.Second

// commandFor returns the `signet keys revoke` command that revoked version v, or nil.
//
// A command's record contains only the flags, which identify neither the versions that --all
// selected nor the older versions that were deleted along with the target. If no successful
// command names v, commandFor therefore chooses among the commands that ran within a minute
// of when a replica observed v's retirement. It prefers a successful one, then one that had
// ended by that time, then the nearest.
func (rs *revocations) commandFor(v version, info versionRecords) (best *audit.Record) {
	var bestRank time.Duration
	for i := range rs.commands {
		command := &rs.commands[i]
		if command.Ring != "" && command.Ring != v.ring {
			continue
		}
		named := slices.Contains(command.Flags, "--kid="+info.kid) ||
			command.Ring != "" && slices.Contains(command.Flags, "--version="+strconv.Itoa(v.number))
		succeeded := command.Reason == ""
		if named && succeeded {
			return command
		}
		rank := info.retiredAt.Sub(command.Time).Abs()
		if info.retiredAt.IsZero() || rank > time.Minute {
			continue
		}
		if command.Time.Sub(info.retiredAt) > commandTail {
			rank += time.Minute
		}
		if !succeeded {
			rank += time.Hour
		}
		if best == nil || rank < bestRank {
			best, bestRank = command, rank
		}
	}
	return best
}
