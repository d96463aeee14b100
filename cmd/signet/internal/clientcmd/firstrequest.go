package clientcmd

import (
	"encoding/json"
	"slices"
	"strings"

	"signet/admin/clientsfile"
	"signet/clients"
	"signet/config"
	"signet/internal/shellword"
)

// firstRequest returns instructions for requesting a new client's first token, or "" if no single
// command can obtain one. cfg may be nil. The secret is left out, so that it does not end up in a
// shell's history.
func firstRequest(e *clientsfile.Entry, cfg *config.Config) string {
	issuer, id := "ISSUER_URL", shellword.Quote(e.ID)
	if cfg != nil && cfg.RequireVariables("issuer") == nil {
		issuer = cfg.Issuer
	}

	allows := func(grant clients.Grant) bool { return slices.Contains(e.Grants, string(grant)) }
	const intro = "\nOnce the replicas have the entry, request a token"
	curl := func(hint, path string, args ...string) string {
		url := shellword.Quote(strings.TrimSuffix(issuer, "/") + path)
		return intro + hint + ". curl asks for the secret:\n\n  curl -sS -u " + id + " " + url + " " + strings.Join(args, " \\\n    ") + "\n"
	}
	signetToken := func(args string) string {
		return intro + ":\n\n  signet token --issuer " + shellword.Quote(issuer) + " --client " + id + " " + args + "\n"
	}
	exchange := func(hint, tokenType string) string {
		return curl(hint, "/oauth2/token", "--data-urlencode subject_token@user.jwt", "-d grant_type=urn:ietf:params:oauth:grant-type:token-exchange",
			"-d subject_token_type=urn:ietf:params:oauth:token-type:"+tokenType)
	}

	hasSecret := len(e.Assertions)+len(e.Certificates) == 0
	switch {
	case e.DPoP && len(e.Grants) > 0:
		return "\nEach token request of this client needs a DPoP proof; see docs/integrate/dpop.md.\n"
	case allows(clients.GrantClientCredentials) && len(e.Certificates) > 0:
		return signetToken("--cert CERT_FILE --key KEY_FILE")
	case allows(clients.GrantClientCredentials) && len(e.Assertions) > 0:
		return signetToken("--assertion-file JWT_FILE")
	case !hasSecret:
		return ""
	case allows(clients.GrantClientCredentials):
		return curl("", "/oauth2/token", "-d grant_type=client_credentials")
	case allows(clients.GrantIssue) && len(e.Subjects) > 0:
		subject, _ := json.Marshal(strings.ReplaceAll(e.Subjects[0], "*", "example")) // cannot fail for a string
		return curl("", "/v1/tokens", "-H 'Content-Type: application/json'", "-d "+shellword.Quote(`{"subject": `+string(subject)+"}"))
	case len(e.Users) > 0:
		return exchange(" with a user's ID token in user.jwt", "id_token")
	case len(e.Exchanges) > 0:
		return exchange(" with a user's access token in user.jwt", "access_token")
	case len(e.JWTs) > 0:
		return signetToken("--client-secret-file SECRET_FILE --jwt " + shellword.Quote(e.JWTs[0]))
	}
	return ""
}
