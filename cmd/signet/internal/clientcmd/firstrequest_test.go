package clientcmd

import (
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestNewClientEndsWithFirstRequest(t *testing.T) {
	t.Parallel()
	const issuer, own = "https://tokens.example.com", "--grant client_credentials"

	for flags, want := range map[string]string{
		own:                                    "curl -sS -u x " + issuer + "/oauth2/token -d grant_type=client_credentials\n",
		"--grant issue --subject o'neil:*":     issuer + "/v1/tokens -H 'Content-Type: application/json' \\\n    -d '{\"subject\": \"o'\\''neil:example\"}'\n",
		"--grant token_exchange --exchange up": "token-type:access_token\n",
		"--grant token_exchange --users {\"issuer\":\"idp\"}":           "token-type:id_token\n",
		own + " --assertion {\"issuer\":\"cluster\",\"subject\":\"x\"}": "signet token --issuer " + issuer + " --client x --assertion-file JWT_FILE\n",
		own + " --certificate {\"ca_cert\":\"ca.pem\",\"dns\":\"x\"}":   "--client x --cert CERT_FILE --key KEY_FILE\n",
		"--jwt bot":     "--client-secret-file SECRET_FILE --jwt bot\n",
		own + " --dpop": "needs a DPoP proof; see docs/integrate/dpop.md.\n",
		"--introspect":  "added client x.\n",
		"--jwt bot --assertion {\"issuer\":\"cluster\",\"subject\":\"x\"}": "added client x.\n",
		own + " -o json": "}\n",
	} {
		file := filepath.Join(filepath.Dir(newTree(t).write(t)), "clients", "new.yaml")
		stdout, _ := signet.Run(t, clitest.ExitOK, append([]string{"client", "new", "--file", file, "--id", "x", "--audience", "api"}, strings.Fields(flags)...)...)
		if !strings.HasSuffix(stdout, want) || strings.Count(stdout, "sgc_") > 1 {
			t.Errorf("%s: got\n%s\nwant the secret at most once, and at the end\n%s", flags, stdout, want)
		}
	}

	stdout, stderr := signet.Run(t, clitest.ExitOK, "client", "new", "--id", "x", "--audience", "api", "--grant", "client_credentials")
	wantAbsent(t, stdout, "curl")
	clitest.WantContains(t, stderr, "curl -sS -u x ISSUER_URL/oauth2/token")
}
