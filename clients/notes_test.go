package clients_test

import "testing"

func TestUserNotes(t *testing.T) {
	t.Parallel()
	const google = "https://accounts.google.com"
	for _, c := range []struct {
		issuer, rule string
		want         int
	}{
		{"https://idp", `subject: "u:{sub}"`, 0},
		{"https://idp", `subject: "u:{email}"`, 1},
		{"https://idp", `subject: "u:{email}", claims: {email_verified: "true"}`, 0},
		{google, `subject: "u:{email}"`, 2},
		{google, `claims: {email_verified: "true"}`, 1},
		{google, `claims: {hd: example.com}`, 0},
	} {
		r := mustOpen(t, `issuers: [{name: idp, issuer: "`+c.issuer+`"}]`+"\nclients: [{id: a, grants: [token_exchange], audiences: [api], users: [{issuer: idp, "+c.rule+"}]}]")
		client, _ := r.Lookup("a")
		if got := client.Users()[0].UserNotes(); len(got) != c.want {
			t.Errorf("%s, %s: got %q, want %d notes", c.issuer, c.rule, got, c.want)
		}
	}
}

func TestAdmitsAnyRef(t *testing.T) {
	t.Parallel()
	const github = "https://token.actions.githubusercontent.com"
	for _, c := range []struct {
		issuer, rule string
		want         bool
	}{
		{github, `claims: {repository_id: "1"}`, true},
		{github, `subject: "repo:acme/app:environment:production"`, true},
		{github, `subject: "repo:acme/app:ref:refs/heads/main"`, false},
		{github, `claims: {repository_id: "1", ref: "refs/heads/*"}`, true},
		{github, `claims: {repository_id: "1", ref: "refs/tags/v*"}`, false},
		{"https://gitlab.com", `claims: {project_id: "1", ref_type: tag}`, true},
		{"https://gitlab.com", `claims: {project_id: "1", ref_protected: "true"}`, false},
		{"https://app.terraform.io", `claims: {terraform_workspace_id: ws-1}`, false},
	} {
		r := mustOpen(t, `issuers: [{name: ci, issuer: "`+c.issuer+`"}]`+"\nclients: [{id: a, assertions: [{issuer: ci, "+c.rule+"}]}]")
		client, _ := r.Lookup("a")
		if got := client.Assertions()[0].AdmitsAnyRef(); got != c.want {
			t.Errorf("%s, %s: got %t, want %t", c.issuer, c.rule, got, c.want)
		}
	}
}
