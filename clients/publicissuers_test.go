package clients_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/testutil/expect"
)

func TestOpenRuleIsInvalid(t *testing.T) {
	t.Parallel()
	const github, gitlab, terraform = "https://token.actions.githubusercontent.com", "https://gitlab.com", "https://app.terraform.io"
	const buildkite, bareRef = "https://agent.buildkite.com", "both a branch and a tag"

	for _, c := range []struct{ issuer, rule, problem string }{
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
		{terraform, `claims: {terraform_full_workspace: "organization:acme:project:shop:workspace:*"}`, ""},
		{terraform, `claims: {terraform_full_workspace: "organization:*:project:shop:workspace:prod"}`, "HCP Terraform"},
		{terraform, "claims: {terraform_stack_id: st-1}", ""},
		{terraform, "claims: {terraform_stack_name: shop}", "HCP Terraform"},
		{terraform, `subject: "organization:acme:project:shop:workspace:prod:run_phase:apply"`, ""},
		{gitlab, `claims: {job_project_id: "42", ref_path: refs/heads/main}`, "GitLab.com"},
		{gitlab, `claims: {job_project_id: "42", project_id: "42"}`, ""},

		{buildkite, "claims: {pipeline_slug: shop, build_branch: main}", "Buildkite"},
		{buildkite, `subject: "organization:*:pipeline:shop:ref:refs/heads/main:commit:*:step:*"`, "Buildkite"},
		{buildkite, `subject: "organization:acme:pipeline:shop:ref:refs/heads/main:commit:*:step:*"`, ""},
		{buildkite, "claims: {organization_slug: acme}", ""},
		{buildkite, "subject: 0184990a-4782-42b5-afc1-16715b10b8ff", ""},

		{gitlab, `claims: {project_id: "1", ref: main}`, bareRef},
		{gitlab, `claims: {project_id: "1", ref: "v*", ref_type: "*"}`, bareRef},
		{gitlab, `claims: {project_id: "1", ref: "v*", ref_type: tag}`, ""},
		{gitlab, `claims: {project_id: "1", ref: main, ref_protected: "true"}`, ""},
		{gitlab, `claims: {project_id: "1", ref: main, ref_path: refs/heads/main}`, ""},
		{gitlab, `subject: "project_path:acme/app:ref:v*"`, bareRef}, // a project chooses the parts of its subjects
		{gitlab, `subject: "project_path:acme/app:ref_type:*:ref:v*"`, bareRef},
		{gitlab, `subject: "project_path:acme/app:ref_type:*:ref:*"`, ""},
		{gitlab, `subject: "project_path:acme/app:ref_type:tag", claims: {ref: "v*"}`, ""},
		{github, `claims: {repository_id: "1", ref: refs/heads/main}`, ""},

		{googleURL, `claims: {email_verified: "true"}`, "Google"},
		{"accounts.google.com", `claims: {azp: 1-a.apps.googleusercontent.com}`, "Google"},
		{googleURL, `claims: {google: {compute_engine: {instance_name: web}}}`, "Google"},
		{googleURL, `claims: {email: "service-*@serverless-robot-prod.iam.gserviceaccount.com"}`, "Google"},
		{googleURL, `claims: {email: "service-*@cloud-ml.google.com.iam.gserviceaccount.com"}`, "Google"},
		{googleURL, `claims: {email: "service-*@compute-system.iam.gserviceaccount.com", azp: "1234"}`, ""},
		{googleURL, `claims: {email: "service-12@compute-system.iam.gserviceaccount.com"}`, ""},
		{googleURL, `claims: {email: "service-*@my-compute-system.iam.gserviceaccount.com"}`, ""},
		{googleURL, `subject: "1001"`, ""},
		{googleURL, `claims: {hd: example.com}`, ""},
		{googleURL, `claims: {google: {compute_engine: {project_id: acme}}}`, ""},

		{"https://ci", `subject: "", claims: {namespace: shop}`, "subject: is empty"},
		{"https://ci", `subject: job, claims: {}`, "claims: is empty"},
	} {
		t.Run(c.issuer+" "+c.rule, func(t *testing.T) {
			// The URL decides, whatever the issuer is called.
			f := newFixture(t, newDir(t, files{
				"issuers.yaml": `issuers: [{name: gitlab, issuer: "` + c.issuer + `", jwks: {url: "https://keys"}}]`,
				"deploy.yaml":  "clients: [{id: deploy, assertions: [{issuer: gitlab, " + c.rule + "}]}]",
			}))

			expect.Equal(t, "client is active", f.hasClient("deploy")(), c.problem == "")
			if got := fmt.Sprint(f.Errors()); !strings.Contains(got, c.problem) {
				t.Errorf("got errors %s, want one with %q", got, c.problem)
			}
		})
	}
}

// An application may be meant for the public.
func TestUsersRuleNeedsNoOwner(t *testing.T) {
	t.Parallel()
	for _, issuer := range []string{googleURL, gitlabURL} {
		r := mustOpen(t, `issuers: [{name: idp, issuer: "`+issuer+`"}]`+"\nclients: [{id: a, grants: [token_exchange], audiences: [api], users: [{issuer: idp}]}]")
		expect.Equal(t, issuer+": active clients", r.Len(), 1)
	}
}

// Signet cannot recognize a self-managed GitLab by its URL.
func TestBareRefMatchesNoGitLabToken(t *testing.T) {
	t.Parallel()
	const tag = `{"ref": "main", "ref_type": "tag", "ref_path": "refs/tags/main"}`
	for _, c := range []struct {
		claims, token string
		want          int
	}{
		{"ref: main", tag, 0},
		{`ref: "m*"`, tag, 0},
		{"ref: main", `{"ref": "main", "ref_type": "tag"}`, 1},
		{"ref: main, ref_type: tag", tag, 1},
		{"ref_type: tag", tag, 1},
	} {
		t.Run(c.claims+" "+c.token, func(t *testing.T) {
			r := mustOpen(t, withRule("https://ci", "claims: {"+c.claims+"}"))
			issuers, token := r.Issuers("https://ci"), parseClaims(t, c.token)

			expect.Equal(t, "number of matches", len(r.MatchAssertions(issuers[0], token)), c.want)
			expect.Equal(t, "the log asks for ref_type", strings.Contains(r.FindMismatch(issuers, token, "").Reason, "needs ref_type"), c.want == 0)
		})
	}
}
