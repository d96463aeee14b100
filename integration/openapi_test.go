package integration_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"signet/httpapi/openapitest"
	"signet/integration"
)

// TestExamples sends each example request of docs/openapi.yaml to a replica. The example answer has
// the same name as the example request, and the replica's answer must have the same members.
// Examples of faults are left out, because package httpapi tests them.
func TestExamples(t *testing.T) {
	doc, err := openapitest.Spec()
	if err != nil {
		t.Fatal(err)
	}
	examples, err := openapitest.Examples(doc)
	if err != nil {
		t.Fatal(err)
	}
	entries, credentials := exampleClients(t, doc)
	stack := integration.New(t, &integration.Options{Clients: entries, EditConfig: func(config string) string {
		return config + "jwts: [{name: release-bot, key: release-bot, ttl: 9m, claims: {iss: Iv23liABC}}]\n"
	}})
	s := stack.Signet(0)
	const login = "POST /v1/tokens session" // the example that begins a session
	loginIndex := slices.IndexFunc(examples, func(e openapitest.Example) bool { return e.Name == login })
	if loginIndex < 0 {
		t.Fatalf("docs/openapi.yaml has no example %q", login)
	}
	for _, example := range examples {
		if example.Fault {
			continue
		}
		t.Run(example.Name, func(t *testing.T) {
			// The tokens and the sid in the examples are invented. Put those of a real session in
			// their place.
			live := liveSession(t, doc, s, credentials["login"], examples[loginIndex].Body)
			base := s.URL
			if example.Ops {
				base = s.OpsURL
			}
			body := strings.NewReader(live.Replace(example.Body))
			request, err := http.NewRequestWithContext(t.Context(), example.Method, base+live.Replace(example.Target), body)
			if err != nil {
				t.Fatal(err)
			}
			request.Header = example.Header.Clone()
			if example.Bearer != "" {
				request.Header.Set("Authorization", "Bearer "+live.Replace(example.Bearer))
			} else { // public documents ignore the credentials
				request.SetBasicAuth(example.Client, credentials[example.Client].Secret)
			}
			reply, err := s.Send(request)
			if err != nil {
				t.Fatal(err)
			}
			answer := strings.ReplaceAll(string(reply.Body), s.URL, "https://tokens.example.com")
			if err := example.Compare(reply.Status, []byte(answer)); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestGeneratedClient has oapi-codegen make a Go client from docs/openapi.yaml, and runs a
// program that uses it (testdata/openapi). The client must send a list of audiences as it is,
// and keep the custom claims in the answer of an introspection.
func TestGeneratedClient(t *testing.T) {
	t.Parallel()
	stack := integration.New(t, nil)
	s := stack.Signet(0)
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(integration.Root(), "integration", "testdata", "openapi"))); err != nil {
		t.Fatal(err)
	}
	runGo := func(args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		stdout, err := cmd.Output()
		if err != nil {
			t.Fatalf("go %s: %v\n%s", args[0], err, &stderr)
		}
		return string(stdout)
	}
	description := filepath.Join(integration.Root(), "docs", "openapi.yaml")
	runGo("tool", "oapi-codegen", "-generate", "types,client", "-package", "main", "-o", "client.go", description)

	tokenWithTenant := s.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"subject": "user:alice", "claims": map[string]string{"tenant": "acme"}}).
		Want(t, http.StatusOK).String(t, "access_token")
	audiences := []string{"https://api.example.com", "https://billing.example.com"}
	args := []string{"run", ".", s.URL, stack.Demo.ID, stack.Demo.Secret, tokenWithTenant}
	// The program prints a new token for the audiences, and then the tenant of tokenWithTenant.
	output := runGo(append(args, audiences...)...)
	newToken, tenant, _ := strings.Cut(output, "\n")
	if tenant != "acme\n" {
		t.Errorf("the program prints the tenant %q, want acme", tenant)
	}
	about := s.Post(t, "/oauth2/introspect", stack.Demo, map[string][]string{"token": {newToken}}).Want(t, http.StatusOK)
	if fmt.Sprint(about.JSON["aud"]) != fmt.Sprint(audiences) {
		t.Errorf("the new token is for %v, want %v", about.JSON["aud"], audiences)
	}
}

// exampleClients makes the clients that the examples in docs/openapi.yaml use. It returns their
// entries for clients.yaml, and their credentials by id.
func exampleClients(t *testing.T, doc *openapi3.T) (entries string, credentials map[string]integration.Client) {
	t.Helper()
	// The examples of invalid_client use the id nobody, which no client has.
	credentials = map[string]integration.Client{"nobody": {ID: "nobody", Secret: "wrong"}}
	policies, _ := doc.Extensions["x-clients"].([]any) // entries of clients.yaml without secrets
	for _, policy := range policies {
		entry, _ := policy.(map[string]any)
		client := integration.NewClient(t, fmt.Sprint(entry["id"]))
		credentials[client.ID] = client
		entry = maps.Clone(entry)
		entry["secrets"] = []string{client.Hash}
		text, err := json.Marshal(entry) // which is YAML too
		if err != nil {
			t.Fatal(err)
		}
		entries += "  - " + string(text) + "\n"
	}
	return entries, credentials
}

// liveSession ends the sessions of user:alice and begins a new one. It returns a replacer that
// puts the session's tokens and sid in place of the examples in docs/openapi.yaml.
func liveSession(t *testing.T, doc *openapi3.T, s *integration.Signet, login integration.Client, request string) *strings.Replacer {
	t.Helper()
	s.Ask(t, http.MethodDelete, "/v1/sessions?subject=user:alice", login).Want(t, http.StatusOK)
	tokens := s.PostJSON(t, "/v1/tokens", login, json.RawMessage(request)).Want(t, http.StatusOK)
	about := s.Post(t, "/oauth2/introspect", login, map[string][]string{"token": {tokens.String(t, "refresh_token")}}).Want(t, http.StatusOK)
	example := func(schema string) string { return fmt.Sprint(doc.Components.Schemas[schema].Value.Examples[0]) }
	return strings.NewReplacer(
		example("AccessToken"), tokens.String(t, "access_token"),
		example("RefreshToken"), tokens.String(t, "refresh_token"),
		example("SID"), about.String(t, "sid"),
	)
}
