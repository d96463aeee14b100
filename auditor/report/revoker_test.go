package report_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/report"
	"signet/auditor/vaultlog"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/lifecycle"
)

func TestRevokerFollowsVaultsLog(t *testing.T) {
	const all = "--all=true"
	at := func(ms int) time.Time { return baseTime.Add(day + time.Duration(ms)*time.Millisecond) }
	ended := func(ms int, user string, flags ...string) audit.Record {
		return audit.Record{Time: at(ms), User: user, Flags: flags}
	}
	revoked := func(ms int, user string, kids ...string) audit.Record {
		return audit.Record{Time: at(ms), User: user, Flags: []string{all}, RevokedKIDs: kids}
	}
	type commands = []audit.Record

	for name, c := range map[string]struct {
		changes  []int // when Vault retired versions 1, 2 and so on, in milliseconds
		commands commands
		want     string // the revoker of each version
	}{
		"overlapping, with kids":   {[]int{0, 50}, commands{revoked(100, "ada", "kid-1"), revoked(300, "bob", "kid-2")}, "ada bob"},
		"with other kids":          {[]int{0}, commands{revoked(100, "ada", "kid-9")}, "?"},
		"with its kid, too late":   {[]int{0}, commands{revoked(120_000, "bob", "kid-1")}, "?"},
		"one after another":        {[]int{0, 200}, commands{ended(100, "ada", all), ended(300, "bob", all)}, "ada bob"},
		"overlapping":              {[]int{0, 50}, commands{ended(100, "ada", all), ended(300, "bob", all)}, "? ?"},
		"one change for both":      {[]int{0}, commands{ended(100, "ada", all), ended(300, "bob", "--version=1")}, "?"},
		"repeated by its user":     {[]int{0}, commands{ended(100, "ada", all), ended(300, "ada", "--version=1")}, "ada"},
		"with two reasons":         {[]int{0}, commands{ended(100, "ada", all), ended(300, "ada", all, "--reason=x")}, "?"},
		"unknown kid":              {[]int{0}, commands{ended(50, "bob", "--kid=other"), ended(100, "ada", all)}, "ada"},
		"another ring's kid":       {[]int{0}, commands{ended(50, "bob", "--kid=rs-1"), ended(100, "ada", all)}, "ada"},
		"overlapping, by kid":      {[]int{0, 50}, commands{ended(100, "ada", "--kid=kid-1"), ended(300, "bob", "--kid=kid-2")}, "? bob"},
		"another version":          {[]int{0}, commands{ended(50, "bob", all, "--version=2"), ended(100, "ada", all)}, "ada"},
		"only named later":         {[]int{0}, commands{ended(120_000, "bob", "--kid=kid-1")}, "?"},
		"first record is missing":  {[]int{0, 200}, commands{ended(300, "bob", all)}, "? bob"},
		"ended before the change":  {[]int{0}, commands{ended(-6000, "bob", all)}, "?"},
		"slow":                     {[]int{0}, commands{ended(30_000, "ada", all)}, "ada"},
		"failed before the change": {[]int{0}, commands{{Time: at(-3000), User: "bob", Flags: []string{all}, Reason: "no Vault token"}, ended(10_000, "ada", all)}, "?"},
		"clock behind":             {[]int{0, 120_000}, commands{ended(-3000, "ada", all), ended(117_000, "bob", all)}, "ada bob"},
		"clock behind, close":      {[]int{0, 500}, commands{ended(-250, "ada", all), ended(250, "bob", all)}, "? ?"},
		"another ring":             {[]int{0}, commands{{Time: at(50), User: "bob", Flags: []string{all}, Ring: "rs"}, ended(100, "ada", all)}, "ada"},
		"failed after the change":  {[]int{0}, commands{{Time: at(50), User: "ada", Flags: []string{all}, Reason: "Redis is down"}}, "ada"},
		"another Vault token": {[]int{0}, commands{
			{Time: at(50), User: "bob", Flags: []string{all}, DisplayName: "oidc-bob"},
			{Time: at(100), User: "ada", Flags: []string{all}, DisplayName: "approle"},
		}, "ada"},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}})
			j.issue(baseTime, audit.Record{Ring: "rs", KeyVersion: 1, KID: "rs-1"})
			k := newVaultKey(j)
			for i, ms := range c.changes {
				k.rotate(at(ms))
				k.configure(at(ms), i+2, i+2, "min_encryption_version", "min_decryption_version")
				j.add(at(ms+9000), audit.Record{Event: audit.EventKeys, Kind: "retired", Ring: "es", KeyVersion: i + 1, KID: fmt.Sprint("kid-", i+1)})
			}
			for _, command := range c.commands {
				command.Event, command.Kind = audit.EventCommand, audit.KeysRevoke
				j.add(command.Time, command)
			}

			var users []string
			for _, key := range j.Report().Keys.Revoked {
				if key.Ring == "es" {
					users = append(users, cmp.Or(key.User, "?"))
				}
			}
			if got := strings.Join(users, " "); got != c.want {
				t.Errorf("got revokers %q, want %q", got, c.want)
			}
		})
	}
}

// A second --all changes nothing, so only its reads show that it ran after the first.
func TestRevokerEndedBeforeNextCommand(t *testing.T) {
	at := func(ms int) time.Time { return baseTime.Add(time.Duration(ms) * time.Millisecond) }
	const host, port = "10.0.0.1", 4000 // Ada's connection

	entry := func(ms int, operation, subpath, displayName, address string, port, minimum int) string {
		return fmt.Sprintf(`{"time":%q,"type":"response","auth":{"display_name":%q},`+
			`"request":{"id":"r%d","operation":%q,"path":"transit/keys/es%s","remote_address":%q,"remote_port":%d},`+
			`"response":{"data":{"latest_version":2,"min_encryption_version":%d,"min_decryption_version":%[8]d}}}`+"\n",
			at(ms).Format(time.RFC3339Nano), displayName, ms, operation, subpath, address, port, minimum)
	}

	read := func(ms int, address string, port int) string { return entry(ms, "read", "", "token", address, port, 2) }

	for name, c := range map[string]struct {
		reads, failure, want string
		late                 int // delay of the second record
	}{
		"overtaken":                {reads: read(50, host, port+1), late: 10_000},
		"overtaken behind a proxy": {reads: read(50, host, port), late: 10_000},
		"much later":               {reads: read(15_000, host, port+1), late: 15_000, want: "ada"},
		"another port":             {reads: read(200, host, port+1), want: "ada"},
		"another host":             {reads: read(200, "10.0.0.2", port), want: "ada"},
		"overlapping":              {reads: read(50, host, port+1) + read(200, host, port+1)},
		"shared connection":        {reads: read(200, host, port)},
		"a third command":          {reads: read(400, host, port+1)},
		"the first failed":         {reads: read(200, host, port+1), failure: "interrupted"},
	} {
		j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}})
		log := entry(0, "update", "/rotate", "token", host, port, 1) + entry(10, "update", "/config", "token", host, port, 2) +
			read(20, host, port) + entry(30, "read", "", "approle", "10.0.0.3", port, 2) + c.reads
		readVaultLog(t, j.Collector, testutil.TempFile(t, "audit.log", log), vaultlog.Filter{Mount: "transit"})
		j.add(at(100), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "ada", Flags: []string{"--all=true"}, Reason: c.failure})
		j.add(at(300+c.late), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "bob", Flags: []string{"--all=true"}})
		if got := j.Report().Keys.Revoked; len(got) != 1 || got[0].User != c.want {
			t.Errorf("%s: got %+v, want one version revoked by %q", name, got, c.want)
		}
	}
}

func TestRevokerOfVersionThatWasRetiredTwice(t *testing.T) {
	j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}})
	k := newVaultKey(j)
	k.rotate(baseTime.Add(day))
	k.configure(baseTime.Add(day), 2, 1, "min_encryption_version")
	k.configure(baseTime.Add(30*day), 2, 2, "min_decryption_version")
	k.configure(baseTime.Add(31*day), 1, 1, "min_encryption_version", "min_decryption_version")
	at := baseTime.Add(32 * day)
	k.rotate(at)
	k.configure(at, 3, 3, "min_encryption_version", "min_decryption_version")
	j.add(at.Add(time.Second), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: "ada", Flags: []string{"--all=true"}})
	got := j.Report().Keys.Revoked
	if len(got) != 2 {
		t.Fatalf("got %d versions, want 2: %+v", len(got), got)
	}
	expect.Equal(t, "versions[0].User", got[0].User, "ada")
	expect.Equal(t, "versions[1].User", got[1].User, "ada")
}

// Vault's log shows no emergency here, because the version's tokens had expired.
func TestRevokerOfVersionThatNoLongerSigns(t *testing.T) {
	j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}})
	k := newVaultKey(j)
	k.rotate(baseTime.Add(day))
	k.configure(baseTime.Add(day), 2, 1, "min_encryption_version")
	at := baseTime.Add(30 * day)
	k.configure(at, 2, 2, "min_decryption_version")
	for i, user := range []string{"ada", "bob"} {
		ended := at.Add(time.Second + time.Duration(i)*day)
		j.add(ended, audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: user, Ring: "es", Flags: []string{"--version=1"}})
	}
	if got := j.Report().Keys.Revoked; len(got) != 1 || got[0].User != "ada" {
		t.Errorf("got %+v, want one version revoked by ada", got)
	}
}

// The procedure for a compromised host runs both commands, one right after the other.
func TestLogoutHasItsOwnRevoker(t *testing.T) {
	logout := audit.Record{Kind: audit.SessionsRevokeAll, User: "ada", Flags: []string{"--reason=sessions"}}
	revoke := audit.Record{Kind: audit.KeysRevoke, User: "bob", Flags: []string{"--all=true", "--reason=keys"}}
	routine := slices.Repeat([]audit.Record{{Kind: audit.SessionsRevoke}}, 1000) // more than a report keeps
	for name, c := range map[string]struct {
		macKey       string // the retired key is "es"
		commands     []audit.Record
		user, reason string
		logout       bool
	}{
		"MAC key":                    {"es", []audit.Record{logout, revoke}, "ada", "sessions", true},
		"after many other commands":  {"es", append(routine, logout), "ada", "sessions", true},
		"MAC key without the record": {"es", []audit.Record{revoke}, "", "", false},
		"signing key":                {"refresh", []audit.Record{logout, revoke}, "bob", "keys", false},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(report.Config{MACKey: c.macKey})
			k := newVaultKey(j)
			k.rotate(baseTime)
			k.configure(baseTime, 2, 2, "min_encryption_version", "min_decryption_version")
			for _, command := range c.commands {
				command.Event = audit.EventCommand
				j.add(baseTime.Add(time.Second), command)
			}

			got := j.Report().Keys.Revoked

			if len(got) != 1 {
				t.Fatalf("got %+v, want one version", got)
			}
			expect.Equal(t, "user", got[0].User, c.user)
			expect.Equal(t, "reason", got[0].StatedReason, c.reason)
			expect.Equal(t, "logout", got[0].Logout, c.logout)
		})
	}
}
