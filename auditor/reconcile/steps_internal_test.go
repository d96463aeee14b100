package reconcile

import (
	"fmt"
	"testing"

	"signet/auditor/logmerge"
	"signet/auditor/vaultlog"
	"signet/testutil/expect"
)

func TestRevokeCommand(t *testing.T) {
	t.Parallel()
	host := func(role string) vaultlog.Principal {
		return vaultlog.Principal{Role: role, Host: "app1", Accessor: "abc"}
	}
	signer := func(accessor string) Finding {
		return Finding{Kind: UndeclaredSignature, Foreign: true, Principal: vaultlog.Principal{Accessor: accessor}}
	}

	for name, c := range map[string]struct {
		finding Finding
		want    string
	}{
		"the issuer's role": {Finding{Kind: UndeclaredSignature, Principal: host("signet-issuer")}, revokeHost + "app1 --logins"},
		// A host whose credentials for one role were misused must lose those for both.
		"the keeper's role":      {Finding{Kind: UndeclaredSignature, Principal: host("signet-keeper")}, revokeHost + "app1 --logins"},
		"no signature":           {Finding{Kind: Export, Principal: host("signet-keeper")}, revokeHost + "app1"},
		"a replica without host": {Finding{Kind: UndeclaredSignature, Principal: vaultlog.Principal{Accessor: "abc"}}, ""},
		"a hashed accessor":      {signer("hmac-sha256:0a1b"), revokeSigner + "hmac-sha256:0a1b"},
		"a namespace's accessor": {signer("abc.ns1"), revokeSigner + "abc.ns1"},
		"a batch token":          {signer(""), ""},
		"shell syntax":           {signer("a; reboot"), ""},
		"a line break":           {signer("a\n"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var cfg Config
			expect.Equal(t, "command", cfg.revokeCommand(&c.finding), c.want)
		})
	}
}

func TestFirstSteps(t *testing.T) {
	t.Parallel()
	const logOut, revokeKeys = "signet sessions revoke-all --config 'a b'", "signet keys revoke --all --config 'a b'"
	inGap := Finding{Kind: UndeclaredSignature, Command: "revoke a", Missing: "records of a"}
	atOnce := func(step string) []string { return []string{beginIncident, step, logOut, revokeKeys, continueIncident} }
	afterRestoring := []string{beginIncident, restoreFirst, "revoke a", logOut, revokeKeys, continueIncident}

	for name, c := range map[string]struct {
		findings []Finding
		kind     Kind
		want     []string
	}{
		"all in the gap":      {[]Finding{inGap, inGap}, UndeclaredSignature, afterRestoring},
		"one outside the gap": {[]Finding{inGap, {Kind: UndeclaredSignature, Command: "revoke a"}, inGap}, UndeclaredSignature, atOnce("revoke a")},
		"also another kind":   {[]Finding{inGap, {Kind: Export, Command: "revoke a"}}, UndeclaredSignature, atOnce("revoke a")},
		"another host does not wait": {
			[]Finding{inGap, {Kind: UndeclaredSignature, Command: "revoke b"}},
			UndeclaredSignature,
			append(atOnce("revoke b"), restoreFirst, "revoke a"),
		},
		"an unknown host in the gap": {
			[]Finding{{Kind: UndeclaredSignature, Missing: "records of a"}},
			UndeclaredSignature,
			[]string{beginIncident, restoreFirst, noHost, logOut, revokeKeys, continueIncident},
		},
		"a gap cannot explain another signer": {
			[]Finding{{Kind: UndeclaredSignature, Foreign: true, Command: "revoke b", Missing: "records of a"}},
			UndeclaredSignature,
			atOnce("revoke b"),
		},
		"a batch token":           {[]Finding{{Kind: UndeclaredSignature, Foreign: true}}, UndeclaredSignature, atOnce(noAccessor)},
		"an unknown host":         {[]Finding{{Kind: UndeclaredSignature}}, UndeclaredSignature, atOnce(noHost)},
		"no signature":            {[]Finding{inGap, {Kind: Export, Command: "revoke b"}, {Kind: Export}}, Export, []string{"revoke b"}},
		"no finding of that kind": {[]Finding{{Kind: Export, Command: "revoke b"}}, UndeclaredSignature, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var got []string
			for _, step := range FirstSteps(Timeline(c.findings), c.kind, &logmerge.File{File: "a b"}) {
				got = append(got, step.Text)
			}
			expect.Equal(t, "steps", got, c.want)
		})
	}
}

func TestFirstStepsAreLimited(t *testing.T) {
	t.Parallel()
	var rows []Row
	for i := range maxRevocations + 5 {
		rows = append(rows, Row{Kind: UndeclaredSignature, Command: fmt.Sprint("revoke ", i)})
	}

	steps := FirstSteps(rows, UndeclaredSignature, nil)[1+maxRevocations:]

	expect.Equal(t, "the line after the revocations", steps[0].Text, "and 5 more; the JSON output has each finding's command")
	expect.Equal(t, "the next command", steps[1].Text, "signet sessions revoke-all")
}
