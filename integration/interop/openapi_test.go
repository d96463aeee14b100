package interop

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
)

// TestGeneratedClient runs testdata/generatedclient.go with a client that oapi-codegen
// generates from docs/openapi.yaml. The client must preserve both the audience lists in
// requests and the custom claims in introspection responses.
func TestGeneratedClient(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, nil)
	s := stack.Signet(0)
	client := runGo(t, "tool", "oapi-codegen", "-generate", "types,client", "-package", "main", filepath.Join(testutil.Root(), "docs", "openapi.yaml"))
	program := buildProgram(t, string(testutil.ReadFile(t, "testdata/generatedclient.go")), client)

	tokenWithTenant := s.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"subject": "user:alice", "claims": map[string]string{"tenant": "acme"}}).
		Want(t, http.StatusOK).String(t, "access_token")
	audiences := []string{"https://api.example.com", "https://billing.example.com"}
	args := append([]string{s.URL, stack.Demo.ID, stack.Demo.Secret, tokenWithTenant}, audiences...)
	// The program prints two lines: a new token for the given audiences, and the tenant
	// claim of tokenWithTenant.
	output, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	newToken, tenant, _ := strings.Cut(string(output), "\n")
	if tenant != "acme\n" {
		t.Errorf("got tenant %q, want acme", tenant)
	}
	introspection := s.Post(t, "/oauth2/introspect", stack.Demo, map[string][]string{"token": {newToken}}).Want(t, http.StatusOK)
	if fmt.Sprint(introspection.JSON["aud"]) != fmt.Sprint(audiences) {
		t.Errorf("got audience %v, want %v", introspection.JSON["aud"], audiences)
	}
}
