package auditcmd

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/trace"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/internal/finding"
	"signet/testutil"
	"signet/testutil/expect"
)

// A signedFixture is a traceFixture with a key, so that signatures can be checked. Vault's log also
// shows an export of that key.
type signedFixture struct {
	*traceFixture
}

func newSignedFixture(t *testing.T) *signedFixture {
	t.Helper()
	f := &signedFixture{newTraceFixture(t, unhashedLog)}
	public, err := json.Marshal(jose.JSONWebKey{Key: traceKey.Public()})
	if err != nil {
		t.Fatal(err)
	}
	const export = `{"time":"2026-03-01T11:00:00Z","type":"response","auth":{},"request":{"id":"export-1","operation":"read","mount_type":"transit","path":"transit/export/signing-key/signet-eddsa"},"response":{}}` + "\n"

	testutil.WriteFile(t, "keys.json", public)
	testutil.WriteFile(t, "audit.log", export+string(testutil.ReadFile(t, f.logPath)))
	testutil.WriteFile(t, "records", testutil.ReadFile(t, f.recordPath))
	return f
}

func (f *signedFixture) sign(input string) string {
	return input + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(traceKey, []byte(input)))
}

// altered returns the fixture's token with other claims, and its signing input.
func (f *signedFixture) altered(jti, subject string) (token, input string) {
	parts := strings.Split(f.token, ".")
	parts[1] = base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"jti":%q,"sub":%q,"iat":%d}`, jti, subject, march(1, 12).Unix()))
	return strings.Join(parts, "."), strings.Join(parts[:2], ".")
}

func (f *signedFixture) bothLayouts(wantCode int, subject string, flags ...string) (piped, screen string) {
	f.t.Helper()
	testutil.WriteFile(f.t, "subject", subject)
	args := append(strings.Fields("audit trace subject --vault-log audit.log --records records --jwks keys.json"), flags...)
	piped, _ = signet.Run(f.t, wantCode, args...)
	return piped, signet.RunOnTerminal(f.t, 80, "", wantCode, args...)
}

func TestTraceScreenKeepsTheVerdictAndWarnings(t *testing.T) {
	unlogged := []string{"sent request export-1", "covers the time of issuance"}
	const repeated = "the records with this jti have a different signing input"
	for name, c := range map[string]struct {
		subject        func(f *signedFixture) string
		code           int
		shown, dropped []string
	}{
		"genuine": {
			subject: func(f *signedFixture) string { return f.token },
			shown:   []string{"Token for user:?[31malice, issued to the client shop", "Signature valid", "request request-1", "audit.log:3", "records:1 all 8 claims match", "the records of signet-1"},
		},
		"jti": {
			subject: func(*signedFixture) string { return "-jti" },
			shown:   []string{"issued to the client shop", "with key version 7"},
		},
		"altered": {
			subject: func(f *signedFixture) string { token, _ := f.altered("-jti", "admin"); return token },
			code:    clitest.ExitFailed,
			shown:   []string{"claims to be for admin", "Signature NOT VALID", "The genuine token with the same jti: Vault signed at"},
			dropped: append(unlogged, repeated),
		},
		"forged with the key": {
			subject: func(f *signedFixture) string { _, input := f.altered("-jti", "admin"); return f.sign(input) },
			code:    clitest.ExitFailed,
			shown:   append(unlogged, "valid, verified with key", "Vault's audit log: from"),
			dropped: []string{repeated},
		},
		"unknown": {
			subject: func(*signedFixture) string { return "unknown" },
			code:    clitest.ExitFailed,
			shown:   []string{"jti unknown", "Vault's audit log: from", "issuance records: from"},
		},
		"unrecorded": {
			subject: func(f *signedFixture) string {
				chain := recordstest.Chain{Replica: "signet-2"}
				chain.Add(march(1, 11), audit.Record{Event: audit.EventStart})
				chain.Add(march(1, 13), audit.Record{Event: audit.EventStop})
				testutil.WriteFile(f.t, "records", chain.Text())
				return f.token
			},
			code:  clitest.ExitFound,
			shown: []string{"for the issuer (signet-issuer) at 127.0.0.1", "Its record may be missing"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSignedFixture(t)
			subject := c.subject(f)

			piped, screen := f.bothLayouts(c.code, subject)
			_, unfolded := f.bothLayouts(c.code, subject, "--all")

			verdict, _, _ := strings.Cut(piped, "\n")
			for _, got := range []string{piped, screen, unfolded} {
				wantOnScreen(t, got[strings.LastIndex(got, "\n\n"):], verdict)
			}
			clitest.WantNotCut(t, screen+unfolded, 80)
			wantOnScreen(t, screen, c.shown...)
			wantOffScreen(t, screen, c.dropped...)
			clitest.WantContains(t, piped, c.dropped...)
			for line := range strings.SplitSeq(piped, "\n") {
				dropped := slices.ContainsFunc(c.dropped, func(part string) bool { return strings.Contains(line, part) })
				if !dropped && (strings.HasPrefix(line, "warning: ") || strings.HasPrefix(line, "note: ")) {
					wantOnScreen(t, screen, line)
				}
				for _, cell := range cellGap.Split(line, -1) {
					wantOnScreen(t, strings.ToLower(unfolded), strings.ToLower(cell)) // a header can become a label
				}
			}
		})
	}
}

func TestTokenCannotImitateTheVerdict(t *testing.T) {
	for name, flags := range map[string][]string{"default": nil, "all": {"--all"}} {
		t.Run(name, func(t *testing.T) {
			f := newSignedFixture(t)
			token, _ := f.altered(imitation("SIGNED:"), strings.Repeat("SIGNED:", 40))

			_, screen := f.bothLayouts(clitest.ExitFailed, token, flags...)

			wantNoImitation(t, screen, "SIGNED")
		})
	}
}

func TestTraceScreenHidesNothingUnusual(t *testing.T) {
	const pointer = "(see the warnings)"
	outside := trace.Signature{FoundBy: trace.ByReference, OutsideReason: "no policy"}
	altered := trace.Claim{Name: "subject", Token: "user:admin", Record: "user:alice"}
	other := &trace.Record{OtherToken: true}
	for name, c := range map[string]struct {
		report trace.Report
		want   string
	}{
		"altered claim":   {trace.Report{Verdict: trace.ClaimsMismatch, Claims: []trace.Claim{altered}}, "The token has subject user:admin, but its record has user:alice"},
		"lookalike claim": {trace.Report{Verdict: trace.ClaimsMismatch, Claims: []trace.Claim{{Name: "subject", Token: "\u0430", Record: "a"}}}, "U+0430"},
		"warning":         {trace.Report{Notes: finding.Notes{{Text: "signed twice", NeedsAction: true}}}, pointer},
		"bypass":          {trace.Report{Bypasses: []trace.Bypass{{}}}, pointer},
		"outside Signet":  {trace.Report{Signatures: []trace.Signature{outside}}, "NOT for Signet: no policy"},
		"not issued":      {trace.Report{Records: []*trace.Record{{BatchOutcome: audit.OutcomeDiscarded}}}, "with the outcome discarded"},
		"a planted record": {
			trace.Report{Verdict: trace.Unrecorded, Signatures: []trace.Signature{outside}, Claims: []trace.Claim{altered}},
			"user:admin",
		},
		"a record that differs": {
			trace.Report{Verdict: trace.ClaimsMismatch, Records: []*trace.Record{{}}, Claims: []trace.Claim{altered}},
			"recorded for",
		},
		"the other token is forged too": {
			trace.Report{Subject: trace.Subject{IsToken: true}, Verdict: trace.AnotherToken, Signatures: []trace.Signature{outside}, Records: []*trace.Record{other}},
			"Another token with the same jti",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			table := cli.NewTable(&out)

			writeTraceScreen(table, c.report.Condensed())
			if err := table.Flush(); err != nil {
				t.Fatal(err)
			}

			clitest.WantContains(t, out.String(), c.want)
		})
	}
}

func TestOnlyTimeClaimsAreReformatted(t *testing.T) {
	const value = "2026-03-01T12:00:00Z"
	expect.Equal(t, "expires", formatClaim(trace.Claim{Name: "expires"}, value), "2026-03-01 12:00:00 UTC")
	expect.Equal(t, "subject", formatClaim(trace.Claim{Name: "subject"}, value), value)
}
