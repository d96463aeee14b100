package report_test

import (
	"slices"
	"testing"
	"time"

	"signet/admin/auditor/report"
	"signet/audit"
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
		"all versions": {func(j *journal) {
			revoke(j, "", "", "--all=true")
			retire(j, at.Add(10*time.Second))
		}, revokedByCommand},
		"Vault's audit log only": {
			func(j *journal) { emergencyRotate(j, at) },
			[]report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at, Identity: "approle"}},
		},
		"both logs": {
			func(j *journal) {
				emergencyRotate(j, at)
				revoke(j, "es", "", "--version=1")
			},
			[]report.RevokedKey{{Ring: "es", Version: 1, KID: "kid-1", Time: at, User: "ada", Identity: "approle"}},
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
