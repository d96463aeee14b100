package clients

import (
	"strings"
	"testing"
)

// An unexpanded ${NAME} in an audience must not lock out an otherwise working client.
func TestUnexpandedAudienceOnlyWarns(t *testing.T) {
	t.Parallel()
	text := `clients: [{id: app, secrets: ["sha256:` + strings.Repeat("A", 43) + `"], grants: [client_credentials], audiences: ["${API}"]}]`
	contents, violations := parse("clients.yaml", []byte(text), Config{}, caReader{}, nil)
	if len(violations) > 0 {
		t.Fatalf("got violations %v, want none", violations)
	}
	if w := contents.warnings; len(w) != 1 || !strings.Contains(w[0].Problem, "${API}") {
		t.Errorf("got warnings %v, want one about ${API}", w)
	}
}
