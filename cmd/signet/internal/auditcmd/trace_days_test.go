package auditcmd

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// An archivedToken is a token that Vault signed on March 10, 2026, a minute before midnight.
type archivedToken struct {
	sid                 string
	backdated, lifetime time.Duration
	unrecorded          bool
	policies            []string // of the requester; the default is Signet's
}

// write creates a configuration and the files of March 1 to 15, and returns the token, which is
// revoked on March 11.
func (a *archivedToken) write(t *testing.T) (token string) {
	t.Helper()
	signedAt := time.Date(2026, 3, 10, 23, 59, 0, 0, time.UTC)
	iat, exp := signedAt.Add(-a.backdated).Unix(), signedAt.Add(a.lifetime).Unix()
	token, input, jwks := signForTrace(t, fmt.Sprintf(`{"jti":"the-jti","sid":%q,"iat":%d,"exp":%d}`, a.sid, iat, exp))

	var text bytes.Buffer
	log := vaultlogtest.New(&text, vaultlogtest.Config{Unhashed: unhashedLog})
	chain := recordstest.Chain{Replica: "r1"}
	for day := 1; day <= 15; day++ {
		at := signedAt.AddDate(0, 0, day-10)
		batch := vaultlogtest.Batch{Time: at, Key: "signet-eddsa", Version: 1, Items: []vaultlogtest.Item{{Input: "YQ=="}}}
		chain.Add(at, audit.Record{Event: audit.EventStart})
		switch day {
		case 10:
			batch.Items[0], batch.Requester.Policies = vaultlogtest.Item{Input: input, Reference: "the-jti"}, a.policies
			if !a.unrecorded {
				chain.Add(at, audit.Record{Event: audit.EventToken, JTI: "the-jti", SID: a.sid, IssuedAt: iat, Expiry: exp, Input: input})
				chain.Add(at, jwks)
			}
		case 11:
			chain.Add(at, audit.Record{Event: audit.EventRevoked, JTI: "the-jti"})
		}
		if err := log.Write(batch); err != nil {
			t.Fatal(err)
		}
		testutil.WriteFile(t, at.Format("vault-20060102"), text.String())
		testutil.WriteFile(t, at.Format("signet-20060102"), chain.Text())
		text.Reset()
		chain.Lines = nil
	}
	testutil.WriteFile(t, "signet.yaml", clitest.ValidConfig+`auditor: {vault_log: "vault-%Y%m%d*", records: "signet-%Y%m%d*"}`+"\n")
	return token
}

func TestTraceWidensItsSearch(t *testing.T) {
	const (
		ownDay     = "10; 10; "
		around     = "09 to 13; 03 to 13; "
		everything = "all; 01 to 15; 01 to 15; "
		suspicious = "POSSIBLY OUTSIDE SIGNET"
	)

	for name, test := range map[string]struct {
		token archivedToken
		args  []string // the default is the token
		read  string   // the days of Vault's log and of the records, in each search
		want  string
	}{
		"no session":              {read: ownDay, want: "SIGNED: Vault signed the token\n"},
		"revoked on the next day": {token: archivedToken{lifetime: oneDay}, read: "10; 10 to 11; ", want: "it was revoked"},
		"a session":               {token: archivedToken{sid: "s"}, read: around, want: "SIGNED: "},
		"a jti":                   {args: []string{"the-jti"}, read: everything, want: "SIGNED: "},
		"no record":               {token: archivedToken{unrecorded: true}, read: ownDay + around, want: suspicious},
		"a forged iat": {
			token: archivedToken{unrecorded: true, sid: "s", backdated: 8 * oneDay},
			read:  "01 to 05; 01 to 05; " + everything, want: suspicious,
		},
		"an iat without files": {token: archivedToken{unrecorded: true, backdated: 99 * oneDay}, read: everything, want: suspicious},
		"a forged iat, and a flag for Vault's log": {
			token: archivedToken{unrecorded: true, backdated: 8 * oneDay}, args: []string{"token.txt", "--vault-log", "vault-*"},
			read: "01 to 05; all; 01 to 15; ", want: suspicious,
		},
		"a pipe":              {args: []string{"token.txt", "--records", "-"}, read: "all; 01 to 15; ", want: "INCONCLUSIVE: "},
		"flags for both logs": {args: []string{"the-jti", "--vault-log", "vault-*", "--records", "signet-*"}, want: "SIGNED: "},
		"another requester, and no records": {
			token: archivedToken{policies: []string{"root"}}, args: []string{"token.txt", "--vault-log", "vault-*", "--records", os.DevNull},
			want: suspicious + ": Vault signed the token for a requester without the policy signet-issuer\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTraceFixture(t, unhashedLog)
			f.token = test.token.write(t)
			testutil.WriteFile(t, "token.txt", f.token)
			if test.args == nil {
				test.args = []string{"token.txt"}
			}
			code := clitest.ExitOK
			if strings.HasPrefix(test.want, suspicious) {
				code = clitest.ExitFound
			} else if strings.HasPrefix(test.want, "INCONCLUSIVE") {
				code = clitest.ExitFailed
			}

			stdout, stderr := f.trace(code, "", test.args...)
			clitest.WantContains(t, stdout, test.want)
			if got := tracedDays(stderr); got != test.read {
				t.Errorf("read %q, want %q:\n%s", got, test.read, stderr)
			}
		})
	}
}

// tracedDays abbreviates what stderr says about the days of March that were read.
func tracedDays(stderr string) string {
	var out strings.Builder
	for line := range strings.SplitSeq(stderr, "\n") {
		if _, days, ok := strings.Cut(line, ": reading "); ok {
			out.WriteString(strings.ReplaceAll(days, "2026-03-", "") + "; ")
		} else if strings.Contains(line, "searching the whole archive") {
			out.WriteString("all; ")
		}
	}
	return out.String()
}

// A renamingStderr renames the token's file of Vault's log once the records have been selected.
type renamingStderr struct {
	text    string
	renamed bool
}

func (w *renamingStderr) Write(text []byte) (n int, err error) {
	w.text += string(text)
	if !w.renamed && strings.Contains(w.text, "auditor.records: reading") {
		w.renamed = true
		err = os.Rename("vault-20260310", "vault-20260310.archived")
	}
	return len(text), err
}

func TestTraceSelectsArchivedFileAgain(t *testing.T) {
	newTraceFixture(t, unhashedLog)
	token := (&archivedToken{sid: "s"}).write(t)
	var stdout bytes.Buffer
	var stderr renamingStderr
	if code := signet.Exec(t.Context(), []string{"audit", "trace", token}, &stdout, &stderr); code != clitest.ExitOK {
		t.Fatalf("got exit code %d, want 0:\n%s", code, stderr.text)
	}
	clitest.WantContains(t, stdout.String(), "vault-20260310.archived")
}
