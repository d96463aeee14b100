package sessionscmd

import (
	"fmt"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/refresh"
	"signet/testutil/expect"
)

const address = "alice@example.com"

func (f *sessionsFixture) loginWith(address, subject string) (token, sid string) {
	f.t.Helper()
	session := refresh.Session{Subject: subject, ClientID: "login", Scope: "profile", Audience: []string{"api"}, Addresses: []string{address}}
	token, session, err := f.store.Create(f.t.Context(), refresh.NewFamily(), session)
	if err != nil {
		f.t.Fatal(err)
	}
	return token, session.SID
}

func TestRevokeByEmailWritesLogOnce(t *testing.T) {
	f := newSessionsFixture(t)
	const subjects = 151
	var tokens []string
	for i := range subjects {
		token, _ := f.loginWith(address, fmt.Sprint("user:", i))
		tokens = append(tokens, token)
	}
	colleague, _ := f.loginWith("bob@example.com", "user:bob")

	f.sessions(0, "revoke", "--email", address, "--dry-run")
	expect.Equal(t, "active after a dry run", f.isActive(tokens[0]), true)

	stdout, stderr := f.sessions(0, "revoke", "--email", strings.ToUpper(address), "--reason", "HR-77", "--yes")
	clitest.WantContains(t, stdout, "Sessions revoked for user:150: 1.", "Every other session at the checked clients began with another address.")
	expect.Equal(t, "records", strings.Count(stderr, "--reason=HR-77"), subjects)
	expect.Equal(t, "the records have the address", strings.Contains(strings.ToLower(stderr), address), false)
	expect.Equal(t, "entries in the log", f.logged(), subjects)
	expect.Equal(t, "writes to the log", f.vault.Calls("write", "signet-revocations/data/log/head"), 1)
	for _, token := range tokens {
		expect.Equal(t, "active", f.isActive(token), false)
	}
	expect.Equal(t, "the colleague is active", f.isActive(colleague), true)
}

func TestRevokeByEmailNamesClientsWithoutAddresses(t *testing.T) {
	f := newSessionsFixture(t)
	hers, _ := f.loginWith(address, "user:alice")
	older, _ := f.login("user:alice", "login", "")
	f.sessions(0, "revoke", "--email", address, "--dry-run") // her own older session is no reason to fail

	other, _ := f.login("user:a.smith", "login", "")
	f.sessions(0, "list", "--email", address)
	_, stderr := f.sessions(1, "revoke", "--email", address, "--yes")
	clitest.WantContains(t, stderr, "client login, the latest at")
	expect.Equal(t, "active", []bool{f.isActive(hers), f.isActive(older), f.isActive(other)}, []bool{false, false, true})

	f.sessions(0, "revoke", "--email", address, "--client", "orders", "--yes")
}

// The person may have a session at a client that this host's file lacks.
func TestRevokeByEmailChecksTheReplicasClients(t *testing.T) {
	f := newSessionsFixture(t)
	token, _ := f.loginWith(address, "user:alice")
	f.removeClientsFile()
	f.sessions(0, "revoke", "--email", address, "--yes")
	expect.Equal(t, "active", f.isActive(token), false)

	f.report("clients: [{id: new}]")
	f.login("user:a.smith", "new", "")
	_, stderr := f.sessions(1, "revoke", "--email", address, "--yes")
	clitest.WantContains(t, stderr, "client new, the latest at")

	f.stopReplicas()
	_, stderr = f.sessions(1, "revoke", "--email", address, "--yes")
	clitest.WantContains(t, stderr, "cannot tell whether the person has another subject")
}

func TestEmailFailures(t *testing.T) {
	f := newSessionsFixture(t)
	token, _ := f.loginWith(address, "user:alice")
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"revoke --yes --email alcie@example.com", 1, "no recent login is known"},
		{"list --email alcie@example.com", 1, "no recent login is known"},
		{"revoke --yes --subject user:" + address, 1, "run the command with --email"},
		{"revoke --yes --client logn --email " + address, 1, `client "logn" is not in`},
		{"revoke --yes --email alice", 2, "is not an email address"},
		{"revoke --yes --subject user:alice --email " + address, 2, "either --email or --subject"},
		{"revoke --yes --sid 47DEQpj8HBSa-_TImW-5JA --email " + address, 2, "either --sid"},
		{"list --ended --client login", 2, "--ended requires"},
	} {
		_, stderr := f.sessions(test.code, strings.Fields(test.args)...)
		clitest.WantContains(t, stderr, test.want)
	}
	expect.Equal(t, "active", f.isActive(token), true)

	// That subject may be a login service's, whose tokens without a session have no link.
	f.sessions(0, "revoke", "--yes", "--email", address)
	f.sessions(0, "revoke", "--yes", "--subject", "user:"+address)

	f.redis.SetError("LOADING Redis is loading the dataset in memory")
	_, stderr := f.sessions(1, "revoke", "--email", address, "--yes")
	clitest.WantContains(t, stderr, "cannot look up the address", "unavailable")
}

// Each site has its own Redis, and the person has logged in at only one of them.
func TestRevokeByEmailAtSeveralSites(t *testing.T) {
	known, unknown, down := newSessionsFixture(t), newSessionsFixture(t), newSessionsFixture(t)
	first, _ := known.loginWith(address, "user:alice")
	second, _ := unknown.login("user:alice", "login", "")
	unknown.sessions(0, "revoke", "--email", address, "--yes", "--config", known.config)
	expect.Equal(t, "active", []bool{known.isActive(first), unknown.isActive(second)}, []bool{false, false})

	again, _ := known.loginWith(address, "user:alice")
	down.redis.SetError("LOADING Redis is loading the dataset in memory")
	known.sessions(1, "revoke", "--email", address, "--yes", "--config", down.config)
	expect.Equal(t, "active while another site is down", known.isActive(again), false)
}

func TestListEnded(t *testing.T) {
	f := newSessionsFixture(t)
	token, loggedOut := f.loginWith(address, "user:alice")
	_, revoked := f.loginWith(address, "user:a.smith")
	_, lost := f.loginWith(address, "user:alice")
	_, active := f.loginWith(address, "user:alice")
	if _, err := f.store.RevokeToken(t.Context(), token, "login", false); err != nil {
		t.Fatal(err)
	}
	f.sessions(0, "revoke", "--sid="+revoked, "--yes")
	f.redis.Del("signet:s:" + lost)

	stdout, _ := f.sessions(0, "list", "--email", address, "--ended")
	for sid, state := range map[string]string{
		loggedOut: "logged out by an application", revoked: "revoked by an operator", lost: "timed out or was lost", active: "active",
	} {
		_, row, _ := strings.Cut(stdout, sid)
		row, _, _ = strings.Cut(row, "\n")
		clitest.WantContains(t, row, state)
	}

	stdout, _ = f.sessions(0, "list", "--subject", "user:a.smith", "--ended", "-o", "json")
	clitest.WantContains(t, stdout, `"ending": "operator"`, `"ended_at"`)
	_, stderr := f.sessions(0, "list", "--email", address, "--ended", "--limit", "3")
	clitest.WantContains(t, stderr, "more than 3 sessions match")
}
