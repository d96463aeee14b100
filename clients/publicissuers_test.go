package clients_test

import (
	"strings"
	"testing"
)

func TestRuleWithoutOwnerWarns(t *testing.T) {
	t.Parallel()
	const github, gitlab, terraform = "https://token.actions.githubusercontent.com", "https://gitlab.com", "https://app.terraform.io"

	for _, c := range []struct{ issuer, rule, product string }{
		{github, "claims: {environment: production}", "GitHub Actions"},
		{github, `subject: "environment:repo"`, "GitHub Actions"},
		{github, "claims: {job_workflow_ref: acme/ci/deploy.yml@main, actor: alice}", "GitHub Actions"},
		{github, `claims: {environment: "repo:acme"}`, "GitHub Actions"},
		{github, `claims: {environment: production, repository_id: "1"}`, ""},
		{github, `subject: "repo:acme/app:pull_request"`, ""},
		{github, `subject: "environment:production:repository_owner:acme"`, ""},
		{github + "/acme", "claims: {environment: production}", ""}, // one enterprise's issuer
		{gitlab + "/", `claims: {ref_protected: "true"}`, "GitLab.com"},
		{gitlab, `claims: {namespace_id: "7"}`, ""},
		{gitlab, `subject: "project_path:acme/app:ref_type:branch:ref:main"`, ""},
		{"https://gitlab.example.com", "claims: {ref: main}", ""},
		{terraform, "claims: {terraform_project_name: shop, terraform_workspace_name: prod}", "HCP Terraform"},
		{"https://app.eu.terraform.io", "claims: {terraform_run_phase: apply}", "HCP Terraform"},
		{terraform, "claims: {terraform_workspace_id: ws-1}", ""},
		{terraform, "claims: {terraform_stack_id: st-1}", ""},
		{terraform, "claims: {terraform_stack_name: shop}", "HCP Terraform"},
		{terraform, `subject: "organization:acme:project:shop:workspace:prod:run_phase:apply"`, ""},
	} {
		// The URL decides, whatever the issuer is called.
		f := newFixture(t, newDir(t, files{
			"issuers.yaml": `issuers: [{name: gitlab, issuer: "` + c.issuer + `"}]`,
			"deploy.yaml":  "clients: [{id: deploy, assertions: [{issuer: gitlab, " + c.rule + "}]}]",
		}))
		if err := f.Reload(); err != nil {
			t.Fatal(err)
		}

		warning := "clients[deploy].assertions[0]: names no owner, project or repository, so any " + c.product
		for _, got := range []string{strings.Join(f.Warnings(), "\n"), f.log.String()} {
			if want := c.product != ""; strings.Contains(got, warning) != want {
				t.Errorf("%s, %s: got %q, want a warning = %t", c.issuer, c.rule, got, want)
			}
		}
	}
}
