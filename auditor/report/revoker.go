package report

import (
	"slices"
	"strconv"
	"time"

	"signet/audit"
	"signet/auditor/vaultlog"
)

// This file decides which `signet keys revoke` or `signet sessions revoke-all` command revoked a
// version. A logout's record names no kids, and neither does any record before 0.22.0. For
// those, the decision rests on the flags, and on the time at which the command ended.

const (
	// commandTail is how long a command usually continues after it has retired a version,
	// and maxCommandTail is how long it may continue.
	commandTail    = 2 * time.Second
	maxCommandTail = time.Minute
	// clockSkew is how far the clock of the operator's host may differ from Vault's.
	clockSkew = 5 * time.Second
)

// A retirement is a change in Vault's audit log that retired the versions in [from, to).
type retirement struct {
	Change
	from, to int
	port     int // the source port of the connection that made the change
	// nextCommand is when a token with the same display name next accessed the key over
	// another connection, or zero. Every command reads the key just before it succeeds, so
	// no other command can have succeeded between the change and that time.
	nextCommand time.Time
}

// observeAccess adds a request that reads or changes a key. For a change, it must be called
// after addRetirement.
func (rs *revocations) observeAccess(e *vaultlog.Entry) {
	all := rs.retirements[e.Key]
	if len(all) == 0 {
		return
	}
	r := all[len(all)-1]
	if e.ID == r.RequestID {
		r.port = e.RemotePort
	}
	sameConnection := e.RemoteAddress == r.RemoteAddress && e.RemotePort == r.port
	if r.nextCommand.IsZero() && e.DisplayName == r.DisplayName && !sameConnection {
		r.nextCommand = e.Time
	}
}

// endedAlone reports whether the first of several commands succeeded after the change, and
// before the next command reached Vault.
func (r *retirement) endedAlone(commands []*audit.Record) bool {
	if len(commands) < 2 {
		return false
	}
	first, second := commands[0], commands[1]
	return first.Reason == "" && slices.IsSortedFunc([]time.Time{r.Time, first.Time, r.nextCommand, second.Time}, time.Time.Compare)
}

// commandsFor returns the commands that revoked v, or that may have.
func (rs *revocations) commandsFor(v version) (named []*audit.Record) {
	kid, r := rs.versions[v].kid, rs.retiredBy[v]
	for _, command := range rs.commands {
		alreadyRevoked := r != nil && r.Emergency && command.Time.Sub(r.Time) > maxCommandTail
		if slices.Contains(command.RevokedKIDs, kid) && !alreadyRevoked {
			named = append(named, command)
		}
	}
	if len(named) > 0 {
		return named
	}

	namesOthers := func(command *audit.Record) bool { return kid != "" && len(command.RevokedKIDs) > 0 }
	return slices.DeleteFunc(rs.guessCommands(v), namesOthers)
}

// guessCommands returns the commands whose flags and time fit v. The time at which a replica
// noticed the retirement is only a substitute for Vault's log, because several commands can
// run between two of the replica's polls.
func (rs *revocations) guessCommands(v version) (fit []*audit.Record) {
	if r := rs.retiredBy[v]; r != nil {
		fit = rs.commandsAt(r)
		if r.Emergency { // v was revoked then, even if a later command names it
			return fit
		}
	} else if seen := rs.versions[v].retiredAt; !seen.IsZero() {
		fit = rs.commandsBetween(seen.Add(-time.Minute), seen, func(command *audit.Record) bool {
			return rs.selects(command, v.ring, func(n int) bool {
				return rs.versions[version{v.ring, n}].retiredAt.Sub(seen).Abs() <= commandTail
			})
		})
	}
	if len(fit) > 0 {
		return fit
	}

	// Revoking a version that is already retired changes only the revocation list.
	for _, command := range rs.commands {
		byKID := slices.Contains(command.FlagValues("kid"), rs.versions[v].kid)
		byNumber := command.Ring == v.ring && command.Flag("version") == strconv.Itoa(v.number)
		if succeeded := command.Reason == ""; succeeded && (byKID || byNumber) {
			fit = append(fit, command)
		}
	}
	return fit
}

// commandsAt returns the commands that may have made the change r. They include failed
// commands, because a command can fail after it has changed Vault.
func (rs *revocations) commandsAt(r *retirement) []*audit.Record {
	match := func(command *audit.Record) bool {
		otherToken := command.DisplayName != "" && command.DisplayName != r.DisplayName
		return !otherToken && rs.selects(command, r.Key, func(n int) bool { return r.from <= n && n < r.to })
	}

	fit := rs.commandsBetween(r.Time.Add(-clockSkew), r.Time.Add(clockSkew), match)
	if len(fit) > 0 && (fit[0].Reason != "" || r.nextCommand.Before(fit[0].Time)) {
		// The first to end may never have reached Vault, or may have overtaken a slow one. A
		// zero nextCommand does not rule that out, because a proxy can share its connection.
		fit = rs.commandsBetween(r.Time.Add(-clockSkew), r.Time.Add(maxCommandTail-commandTail), match)
	}
	if r.endedAlone(fit) {
		return fit[:1]
	}

	// If each command follows a change of its own, they ran one after another.
	followers := map[*retirement][]*audit.Record{}
	for _, command := range fit {
		own := rs.retirementBefore(r.Key, command.Time)
		if own == nil || followers[own] != nil {
			return fit
		}
		followers[own] = []*audit.Record{command}
	}
	return followers[r]
}

// retirementBefore returns the ring's last retirement that a command which ended at the
// given time can have made, or nil.
func (rs *revocations) retirementBefore(ring string, end time.Time) *retirement {
	all := rs.retirements[ring]
	i, _ := slices.BinarySearchFunc(all, end, func(r *retirement, t time.Time) int { return r.Time.Compare(t) })
	if i == 0 || end.Sub(all[i-1].Time) > maxCommandTail {
		return nil
	}
	return all[i-1]
}

// commandsBetween returns the matching commands that can have made a change between from and
// to. It considers slow commands only if no other fits.
func (rs *revocations) commandsBetween(from, to time.Time, match func(*audit.Record) bool) (fit []*audit.Record) {
	for _, tail := range []time.Duration{commandTail, maxCommandTail} {
		for _, command := range rs.commands {
			if !command.Time.Before(from) && command.Time.Sub(to) <= tail && match(command) {
				fit = append(fit, command)
			}
		}
		if len(fit) > 0 {
			break
		}
	}
	return fit
}

// selects reports whether the command's flags select one of the ring's retired versions.
func (rs *revocations) selects(command *audit.Record, ring string, retired func(number int) bool) bool {
	if command.Kind == audit.SessionsRevokeAll {
		return ring == rs.macKey
	}
	if ring == rs.macKey { // even `keys revoke --all` leaves it alone
		return false
	}

	byKID := func(kid string) bool { return rs.byKID[kid].ring == ring && retired(rs.byKID[kid].number) }
	return command.SelectsKey(ring, byKID, retired)
}

// revoker returns the user and the reason of the commands, or empty strings if they differ.
func revoker(commands []*audit.Record) (user, reason string) {
	for i, command := range commands {
		if i > 0 && (command.User != user || command.StatedReason() != reason) {
			return "", ""
		}
		user, reason = command.User, command.StatedReason()
	}
	return truncate(user), truncate(reason)
}
