package sessionscmd

import (
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/cmd/signet/internal/clitest"
	"signet/internal/logsafe"
)

func TestFromRecordsWithSanitizedNames(t *testing.T) {
	secretLike := "sgc_" + strings.Repeat("a", 43)
	for name, c := range map[string]struct {
		subject, client string
		ambiguous       bool // the command must fail, and name the revocation
		survives        bool
	}{
		"direction mark":           {subject: "user:dana\u200f", client: "login"},
		"Windows name":             {subject: `CORP\u200e1`, client: "login"},
		"Windows name with a mark": {subject: "CORP\\u200e1\u200f", client: "login"},
		"not an escape":            {subject: `user:\u0061`, client: "login"},
		"eight marks":              {subject: strings.Repeat("a\u200f", 8), client: "login"},
		"nine marks":               {subject: strings.Repeat("a\u200f", 9), client: "login", ambiguous: true},
		"looks masked":             {subject: "user:sgc_...", client: "login", ambiguous: true},
		"masked subject":           {subject: "user:" + secretLike, client: "login", ambiguous: true, survives: true},
		"masked client":            {subject: "user:dana", client: secretLike, ambiguous: true, survives: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSessionsFixture(t)
			at := time.Now().Add(-time.Minute)
			f.redis.SetTime(at.Add(-time.Second))
			token, _ := f.login(c.subject, c.client, "")
			atOtherClient, _ := f.login(c.subject, "other", "")
			otherUser, _ := f.login("user:a", "login", "")
			bob, _ := f.login("user:bob", "login", "")
			f.redis.SetTime(time.Now())
			record := audit.Record{Event: audit.EventRevoked, Subject: logsafe.Text(c.subject), Owner: logsafe.Text(c.client)}
			chain := newChain()
			chain.Add(at, record)
			chain.Add(at, record) // if it is masked, this may be another user
			chain.Add(at, audit.Record{Event: audit.EventRevoked, Subject: "user:bob"})

			wantCode, wantCount := clitest.ExitOK, "Revocations repeated: 2."
			if c.ambiguous {
				wantCode, wantCount = clitest.ExitFailed, "Revocations repeated: 1."
			}
			f.fromRecords(wantCode, chain, "--dry-run")
			stdout, _ := f.fromRecords(wantCode, chain)
			clitest.WantContains(t, stdout, wantCount)
			if c.ambiguous {
				clitest.WantContains(t, stdout, record.Subject+" at client "+record.Owner, "records:2)", "records:3)")
			}
			if got := f.isActive(token); got != c.survives {
				t.Errorf("got active = %t, want %t", got, c.survives)
			}
			if f.isActive(bob) {
				t.Error("the following revocation was not repeated")
			}
			if !f.isActive(atOtherClient) || !f.isActive(otherUser) {
				t.Error("a session that no record names was revoked")
			}
		})
	}
}
