package servecmd

import (
	"regexp"
	"strings"
	"testing"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
)

func TestCheckWarnsAboutDemoSecret(t *testing.T) {
	t.Parallel()
	hash := clients.Hash("sgc_DEMO-ONLY-public-secret-change-before-using")
	for issuer, want := range map[string]bool{"https://tokens.example.com": true, "http://127.0.0.1:8080": false, "{env: UNSET_ISSUER}": false} {
		path := clitest.WriteConfig(t, map[string]string{
			"signet.yaml":  regexp.MustCompile(`(?m)^issuer:.*`).ReplaceAllString(clitest.ValidConfig, "issuer: "+issuer),
			"clients.yaml": `clients: [{id: app, secrets: ["` + hash + `"]}]`,
		})
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--without-secrets", "--config", path)
		if strings.Contains(stderr, "demo secret") != want {
			t.Errorf("%s: got %q, want a warning = %t", issuer, stderr, want)
		}
	}
}
