package report_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/report"
	"signet/vaultkeys/lifecycle"
)

func TestRevokedKeys(t *testing.T) {
	at := baseTime.Add(day)
	revoke := func(j *journal, ring, failure string, flags ...string) {
		j.add(at.Add(time.Second), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "ada", Ring: ring, Flags: flags, Reason: failure})
	}
	retire := func(j *journal, at time.Time) {
		j.add(at, audit.Record{Event: audit.EventKeys, Kind: "retired", Ring: "es", KeyVersion: 1, KID: "kid-1"})
	}
	emergencyRotate := func(j *journal, at time.Time) {
		k := newVaultKey(j)
		k.rotate(at)
		k.configure(at, 2, 2, "min_encryption_version", "min_decryption_version")
	}
	revokedByCommand := []report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at.Add(time.Second), User: "ada"}}

	for name, c := range map[string]struct {
		setup func(j *journal)
		want  []report.RevokedKey
	}{
		"by version": {func(j *journal) { revoke(j, "es", "", "--version=1") }, revokedByCommand},
		"by kid":     {func(j *journal) { revoke(j, "", "", "--kid=kid-1") }, revokedByCommand},
		"with a reason": {
			func(j *journal) { revoke(j, "es", "", "--reason=INC-7", "--version=1") },
			[]report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at.Add(time.Second), User: "ada", StatedReason: "INC-7"}},
		},
		"all versions": {func(j *journal) {
			revoke(j, "", "", "--all=true")
			retire(j, at.Add(10*time.Second))
		}, revokedByCommand},
		"after a failed command": {func(j *journal) {
			j.add(at, audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "bob", Flags: []string{"--all=true"}, Reason: "permission denied"})
			revoke(j, "", "", "--all=true")
			retire(j, at.Add(time.Second))
		}, []report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at}}},
		"after a command for another version": {func(j *journal) {
			j.add(at, audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "bob", Ring: "es", Flags: []string{"--reason=INC-1", "--version=7"}})
			retire(j, at)
			revoke(j, "es", "", "--version=1")
		}, revokedByCommand},
		"before a later command": {func(j *journal) {
			revoke(j, "", "", "--all=true")
			retire(j, at.Add(9*time.Second))
			j.add(at.Add(13*time.Second), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "bob", Flags: []string{"--all=true"}})
		}, revokedByCommand},
		"two commands between polls": {func(j *journal) {
			j.add(at.Add(-30*time.Second), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "bob", Flags: []string{"--all=true"}})
			revoke(j, "", "", "--all=true")
			retire(j, at.Add(time.Second))
		}, []report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at.Add(-30 * time.Second)}}},
		"after a routine retirement": {func(j *journal) {
			k := newVaultKey(j)
			k.rotate(at.Add(-3 * hour))
			k.configure(at.Add(-3*hour), 2, 1, "min_encryption_version")
			k.configure(at.Add(-hour), 2, 2, "min_decryption_version")
			revoke(j, "es", "", "--version=1")
		}, revokedByCommand},
		"Vault's audit log only": {
			func(j *journal) { emergencyRotate(j, at) },
			[]report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at, Identity: "approle", Actor: "approle (entity e-1)"}},
		},
		"both logs": {
			func(j *journal) {
				emergencyRotate(j, at)
				revoke(j, "es", "", "--version=1")
			},
			[]report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at, User: "ada", Identity: "approle", Actor: "approle (entity e-1)"}},
		},
		"failed command":                     {setup: func(j *journal) { revoke(j, "es", "permission denied", "--version=1") }},
		"command for another ring":           {setup: func(j *journal) { revoke(j, "rs", "", "--version=1") }},
		"revoked after the reporting period": {setup: func(j *journal) { emergencyRotate(j, at.Add(2*day)) }},
		"retired before the command": {setup: func(j *journal) {
			retire(j, at.Add(-hour))
			revoke(j, "", "", "--all=true")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}, Until: at.Add(day)})
			j.issue(baseTime, audit.Record{Ring: "es", KeyVersion: 1, KID: "kid-1"})
			c.setup(j)
			j.issue(at.Add(2*time.Second), audit.Record{Ring: "es", KeyVersion: 2, KID: "kid-2"})

			r := j.Report()
			if !slices.Equal(r.Keys.Revoked, c.want) {
				t.Errorf("got revoked keys %+v, want %+v", r.Keys.Revoked, c.want)
			}
			if got := r.Summary.Events(); got != uint64(len(c.want)) {
				t.Errorf("got %d events to review, want %d", got, len(c.want))
			}
			for _, v := range r.Keys.Versions {
				if want := v.Version == 1 && c.want != nil; v.Revoked != want {
					t.Errorf("version %d: Revoked = %t, want %t", v.Version, v.Revoked, want)
				}
			}
		})
	}
}

// A version's kid comes from Vault if Vault shows it, and otherwise from the records.
func TestRevokedKIDs(t *testing.T) {
	signed := func(kid string) audit.Record {
		return audit.Record{Event: audit.EventCanary, Ring: "es", KeyVersion: 1, KID: kid}
	}
	alarm := func(kid string) audit.Record {
		return audit.Record{Event: audit.EventKeys, Kind: "key_changed", Ring: "es", KeyVersion: 1, KID: kid}
	}

	for name, c := range map[string]struct {
		records        []audit.Record
		inVault        map[int]bool
		want, wantNote bool
	}{
		"signed with a revoked kid":         {records: []audit.Record{signed("revoked")}, want: true},
		"named only in an alarm":            {records: []audit.Record{alarm("revoked")}, want: true},
		"another kid":                       {records: []audit.Record{signed("valid")}},
		"key re-created":                    {records: []audit.Record{signed("revoked"), alarm("revoked"), signed("valid")}},
		"revoked key restored":              {records: []audit.Record{signed("valid"), alarm("revoked"), alarm("valid")}, want: true},
		"Vault contradicts the records":     {records: []audit.Record{signed("revoked")}, inVault: map[int]bool{1: false}},
		"neither Vault nor a record has it": {wantNote: true},
	} {
		t.Run(name, func(t *testing.T) {
			// The records precede the reporting period.
			j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}, RevokedKIDs: []string{"revoked"}, Since: baseTime.Add(day)})
			for _, r := range c.records {
				j.add(baseTime, r)
			}
			j.AddKeyState("es", baseTime.Add(2*day), keyData(lifecycle.Ring{Latest: 1}, nil), c.inVault)

			r := j.Report()
			if len(r.Keys.Versions) != 1 || r.Keys.Versions[0].Revoked != c.want {
				t.Errorf("got versions %+v, want one with Revoked = %t", r.Keys.Versions, c.want)
			}
			if got := strings.Contains(fmt.Sprint(r.Notes), "Versions [1] of ring es could not be compared"); got != c.wantNote {
				t.Errorf("got notes %q, want a note about version 1: %t", r.Notes, c.wantNote)
			}
		})
	}
}
