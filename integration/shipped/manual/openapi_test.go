package manual

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"signet/httpapi/openapitest"
	"signet/integration/harness"
)

// TestExamples sends each example request in docs/openapi.yaml to a replica and checks that
// the response has the same JSON members as the corresponding example response. The
// examples that require fault injection or a rate limit are tested in package httpapi.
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
	stack := harness.New(t, &harness.Options{Clients: entries, EditConfig: func(config string) string {
		return config + "jwts: [{name: release-bot, key: release-bot, ttl: 9m, claims: {iss: Iv23liABC}}]\n"
	}})
	s := stack.Signet(0)
	const loginExampleName = "POST /v1/tokens session" // the example that starts a session

	loginIndex := slices.IndexFunc(examples, func(e openapitest.Example) bool { return e.Name == loginExampleName })
	if loginIndex < 0 {
		t.Fatalf("docs/openapi.yaml has no example %q", loginExampleName)
	}

	for _, example := range examples {
		if example.Fault || example.Limited {
			continue
		}

		t.Run(example.Name, func(t *testing.T) {
			// Replace the examples' placeholder tokens and sid with those of a real session.
			replacer := startLiveSession(t, doc, s, credentials["login"], examples[loginIndex].Body)
			base := s.URL
			if example.Ops {
				base = s.OpsURL
			}
			body := strings.NewReader(replacer.Replace(example.Body))
			request, err := http.NewRequestWithContext(t.Context(), example.Method, base+replacer.Replace(example.Target), body)
			if err != nil {
				t.Fatal(err)
			}
			request.Header = example.Header.Clone()
			if example.Bearer != "" {
				request.Header.Set("Authorization", "Bearer "+replacer.Replace(example.Bearer))
			} else { // public endpoints ignore the credentials
				request.SetBasicAuth(example.Client, credentials[example.Client].Secret)
			}
			resp, err := s.Send(request)
			if err != nil {
				t.Fatal(err)
			}

			got := strings.ReplaceAll(string(resp.Body), s.URL, "https://tokens.example.com")
			if err := example.Compare(resp.Status, []byte(got)); err != nil {
				t.Error(err)
			}
		})
	}
}

// exampleClients creates the clients used by the examples in docs/openapi.yaml. It returns
// their clients.yaml entries and their credentials by ID.
func exampleClients(t *testing.T, doc *openapi3.T) (entries string, credentials map[string]harness.Client) {
	t.Helper()
	// The invalid_client examples use the unregistered ID "nobody".
	credentials = map[string]harness.Client{"nobody": {ID: "nobody", Secret: "wrong"}}
	policies, _ := doc.Extensions["x-clients"].([]any) // clients.yaml entries that have no secrets yet
	for _, policy := range policies {
		entry, _ := policy.(map[string]any)
		client := harness.NewClient(t, fmt.Sprint(entry["id"]))
		credentials[client.ID] = client
		entry = maps.Clone(entry)
		entry["secrets"] = []string{client.Hash}
		text, err := json.Marshal(entry) // JSON is valid YAML
		if err != nil {
			t.Fatal(err)
		}
		entries += "  - " + string(text) + "\n"
	}
	return entries, credentials
}

// startLiveSession revokes user:alice's sessions and starts a new one. The returned
// replacer maps the example values in docs/openapi.yaml to the new session's tokens and
// sid.
func startLiveSession(t *testing.T, doc *openapi3.T, s *harness.Signet, loginClient harness.Client, request string) *strings.Replacer {
	t.Helper()
	s.Request(t, http.MethodDelete, "/v1/sessions?subject=user:alice", loginClient).Want(t, http.StatusOK)
	tokens := s.PostJSON(t, "/v1/tokens", loginClient, json.RawMessage(request)).Want(t, http.StatusOK)
	introspection := s.Post(t, "/oauth2/introspect", loginClient, map[string][]string{"token": {tokens.String(t, "refresh_token")}}).Want(t, http.StatusOK)
	example := func(schema string) string { return fmt.Sprint(doc.Components.Schemas[schema].Value.Examples[0]) }
	return strings.NewReplacer(
		example("AccessToken"), tokens.String(t, "access_token"),
		example("RefreshToken"), tokens.String(t, "refresh_token"),
		example("SID"), introspection.String(t, "sid"),
	)
}
