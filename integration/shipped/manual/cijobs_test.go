package manual

import (
	"crypto/ecdsa"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestGitHubActions runs the workflow step from docs/integrate/workloads.md. A fake server
// stands in for the runner's OIDC endpoint. The job also matches the page's client for a
// whole organization.
func TestGitHubActions(t *testing.T) {
	t.Parallel()
	_, examples, _ := strings.Cut(doctest.Read(t, "docs/integrate/workloads.md").BlockWith(t, "workload_claims:"), "clients:\n")
	organization, _, _ := strings.Cut(examples, "  - id: shop-pods")
	job := newCIJob(t, "GitHub Actions", "github-workflow.yaml", "https://token.actions.githubusercontent.com", organization)
	runner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer request-token" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		token := job.idToken(t, map[string]any{
			"aud": r.URL.Query().Get("audience"), "sub": "repo:acme/shop:environment:production",
			"repository_id": "456789", "environment": job.value(t, "jobs.deploy.environment"),
			"repository_owner_id": "123456", "repository": "acme/shop", "ref": "refs/heads/main", "event_name": "push",
		})
		_, _ = fmt.Fprintf(w, `{"value": %q}`, token)
	}))
	defer runner.Close()
	job.run(t, "jobs.deploy.steps.0.run",
		"ACTIONS_ID_TOKEN_REQUEST_URL="+runner.URL+"/idtoken?api-version=2.0", "ACTIONS_ID_TOKEN_REQUEST_TOKEN=request-token")
}

// TestGitLabCI runs the job script from docs/integrate/workloads.md, giving it an ID token like
// GitLab's. The job also matches a client for its whole group.
func TestGitLabCI(t *testing.T) {
	t.Parallel()
	const group = `  - id: ci
    assertions: [{issuer: gitlab, claims: {namespace_id: "7"}}]
    grants: [client_credentials]
    audiences: [https://deploy.example.com]
`
	job := newCIJob(t, "GitLab CI/CD", "gitlab-ci.yml", "https://gitlab.com", group)
	job.run(t, "deploy.script.0", "ID_TOKEN="+job.idToken(t, map[string]any{
		"aud": job.value(t, "deploy.id_tokens.ID_TOKEN.aud"), "sub": "project_path:acme/shop:ref_type:branch:ref:main",
		"namespace_id": "7", "project_id": "42", "ref_protected": "true",
	}))
}

// TestAWSRole runs the token request from docs/integrate/workloads.md. A shell function stands in
// for the AWS CLI, and prints a token only if it is given Signet's issuer URL as the audience.
func TestAWSRole(t *testing.T) {
	t.Parallel()
	const fakeCLI = `aws() { case " $* " in *" --audience $AUDIENCE "*) echo "$STS_TOKEN" ;; esac; }` + "\n"
	job := newCIJob(t, "AWS IAM roles", "aws.sh", "https://a1b2c3d4-5678-90ab-cdef-111122223333.tokens.sts.global.api.aws", "")
	token := job.idToken(t, map[string]any{
		"aud": job.signet.URL, "sub": "arn:aws:iam::123456789012:role/reports",
		"https://sts.amazonaws.com/": map[string]any{"aws_account": "123456789012", "source_region": "us-east-1"},
	})

	out := RunShell(t, t.TempDir(), fakeCLI+job.definition, "AUDIENCE="+job.signet.URL, "STS_TOKEN="+token)

	var response struct {
		AccessToken string `json:"access_token"`
	}
	if err := json.Unmarshal([]byte(out), &response); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	expect.Equal[any](t, "sub", harness.Claims(t, response.AccessToken)["sub"], "reports")
}

// A ciJob is a CI job from docs/integrate/workloads.md, together with a Signet replica that
// trusts the job's CI platform.
type ciJob struct {
	signet     *harness.Signet
	definition string // the job's YAML or script
	platform   string // iss claim of the platform's ID tokens
	key        *ecdsa.PrivateKey
}

// newCIJob starts a stack with the clients.yaml example that appears under the given
// heading in docs/integrate/workloads.md, and with otherClient. It adds a test key to the entry
// for the CI platform's issuer. The job is the named example in docs/examples/request.
func newCIJob(t *testing.T, heading, example, platform, otherClient string) ciJob {
	t.Helper()
	harness.NeedProgram(t, "curl", "curl")
	harness.NeedProgram(t, "jq", "jq")
	key, jwks := harness.NewClusterKey(t)
	file := doctest.Read(t, "docs/integrate/workloads.md").Code(t, heading, 0, platform+`"`, platform+`", jwks: `+jwks)
	issuers, entries, _ := strings.Cut(file, "\nclients:\n")
	signet := harness.New(t, &harness.Options{Clients: entries + otherClient + issuers + "\n"}).Signet(0)
	definition := doctest.Read(t, "docs/examples/request/"+example).WithIssuer(signet.URL).Text
	return ciJob{signet: signet, definition: definition, platform: platform, key: key}
}

// value returns the string at a path of keys and list indexes in the job's definition.
func (j ciJob) value(t *testing.T, path string) string {
	t.Helper()
	var value any
	if err := yaml.Unmarshal([]byte(j.definition), &value); err != nil {
		t.Errorf("reading the job's definition: %v", err)
	}

	for step := range strings.SplitSeq(path, ".") {
		mapping, _ := value.(map[string]any)
		list, _ := value.([]any)
		value = mapping[step]
		if i, err := strconv.Atoi(step); err == nil && i < len(list) {
			value = list[i]
		}
	}
	text, ok := value.(string)
	if !ok {
		t.Errorf("%s: got %v, want a string", path, value)
	}
	return text
}

// idToken returns a platform ID token that contains the given claims.
func (j ciJob) idToken(t *testing.T, claims map[string]any) string {
	t.Helper()
	now := time.Now().Unix()
	all := map[string]any{"iss": j.platform, "iat": now, "exp": now + 300}
	maps.Copy(all, claims)
	return harness.SignJWT(t, j.key, all)
}

// run runs the script at a YAML path in the job's definition, and checks that the script
// calls the API with a token issued to the deploy client.
func (j ciJob) run(t *testing.T, path string, env ...string) {
	t.Helper()
	const audience = "https://deploy.example.com"
	tokens := make(chan string, 1)
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		tokens <- strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	}))
	defer api.Close()
	RunShell(t, t.TempDir(), doctest.Replace(t, path, j.value(t, path), audience, api.URL), env...)
	select {
	case token := <-tokens:
		claims := harness.Claims(t, token)
		expect.Equal[any](t, "iss", claims["iss"], j.signet.URL)
		expect.Equal[any](t, "sub", claims["sub"], "deploy")
		expect.Equal[any](t, "aud", claims["aud"], audience)
	default:
		t.Error("the job did not call the API")
	}
}
