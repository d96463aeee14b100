package clients_test

import (
	"strings"
	"testing"

	"signet/testutil/expect"
)

func TestUserNotes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		issuer, rule  string
		email, google bool
	}{
		{"https://idp", `subject: "u:{sub}"`, false, false},
		{"https://idp", `subject: "u:{email}"`, true, false},
		{"https://idp", `subject: "u:{email}", claims: {groups: staff}`, true, false},
		{"https://idp", `subject: "u:{email}", claims: {email_verified: "true"}`, false, false},
		{googleURL, `subject: "u:{email}"`, true, true},
		{googleURL, `claims: {email_verified: "true"}`, false, true},
		{googleURL, `claims: {hd: example.com}`, false, false},
	} {
		t.Run(c.issuer+" "+c.rule, func(t *testing.T) {
			r := mustOpen(t, `issuers: [{name: idp, issuer: "`+c.issuer+`"}]`+"\nclients: [{id: a, grants: [token_exchange], audiences: [api], users: [{issuer: idp, "+c.rule+"}]}]")
			client, _ := r.Lookup("a")

			notes := strings.Join(client.Users()[0].UserNotes(), "\n")

			expect.Equal(t, "note about the address", strings.Contains(notes, "email_verified"), c.email)
			expect.Equal(t, "note about Google", strings.Contains(notes, "every Google account"), c.google)
			expect.Equal(t, "number of warnings", len(r.Warnings()), 0)
		})
	}
}

func TestAdmitsAnyRef(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		issuer, rule string
		want         bool
	}{
		{githubURL, `claims: {repository_id: "1"}`, true},
		{githubURL, `subject: "repo:acme/app:environment:production"`, true},
		{githubURL, `subject: "repo:acme/app:ref:refs/heads/main"`, false},
		{githubURL, `subject: "repo:acme/app:ref:refs/heads/*"`, true},
		{githubURL, `claims: {repository_id: "1", ref: "refs/heads/*"}`, true},
		{githubURL, `claims: {repository_id: "1", ref: "refs/heads/*/*"}`, true},
		{githubURL, `claims: {repository_id: "1", ref: "*/*/*"}`, true},
		{githubURL, `claims: {repository_id: "1", ref: "refs/heads/release/*"}`, false},
		{githubURL, `claims: {repository_id: "1", ref: "refs/tags/v*"}`, false},
		{gitlabURL, `claims: {project_id: "1", ref_type: tag}`, true},
		{gitlabURL, `claims: {project_id: "1", ref_protected: "true"}`, false},
		{gitlabURL, `claims: {project_id: "1", ref_protected: "false"}`, true},
		{terraformURL, `claims: {terraform_workspace_id: ws-1}`, false},
		{"https://ci", `subject: job`, false},
	} {
		t.Run(c.rule, func(t *testing.T) {
			client, _ := mustOpen(t, withRule(c.issuer, c.rule)).Lookup("job")
			expect.Equal(t, "AdmitsAnyRef", client.Assertions()[0].AdmitsAnyRef(), c.want)
		})
	}
}
