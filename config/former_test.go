package config_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/config"
	"signet/testutil"
)

// JWK members from RFC 7515 appendix A.3, RFC 7517 appendix A.1 and RFC 8037 appendix A.2.
const (
	ecKey  = `"kty":"EC","crv":"P-256","x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU","y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0"`
	rsaKey = `"kty":"RSA","e":"AQAB","n":"0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZCiFV4n3oknjhMs` +
		`tn64tZ_2W-5JsGY4Hc5n9yBXArwl93lqt7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZgnYb9c7d0zgdAZHzu6qMQvRL5hajrn1n91CbOpbIS` +
		`D08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniIqbw0Ls1jF44-csFCur-kEgU8awapJzKnqDKgw"`
	edKey = `"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"`

	// keycloakSet is a Keycloak JWKS with an encryption key and a signing key. The
	// certificates are truncated.
	keycloakSet = `{"keys":[` +
		`{"kid":"Uj8kEiVz","alg":"RSA-OAEP","use":"enc",` + rsaKey + `,"x5c":["MIICmzCCAYMCBgGO"],"x5t":"tUcTw0bM8ciX","x5t#S256":"eF-XsrHWa6gw8"},` +
		`{"kid":"V3rRzf_j","alg":"RS256","use":"sig",` + rsaKey + `,"x5c":["MIICmzCCAYMCBgGO"],"x5t":"tUcTw0bM8ciX","x5t#S256":"eF-XsrHWa6gw8"}]}`
)

func TestFormerKeys(t *testing.T) {
	t.Parallel()
	set := func(keys ...string) string { return `{"keys":[{` + strings.Join(keys, "},{") + `}]}` }
	validSet := set(`"kid":"2021 key","alg":"ES256",` + ecKey)
	quote := func(text string) string { return `"` + strings.ReplaceAll(text, "\n", `\n`) + `"` }
	const pem = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=\n-----END PUBLIC KEY-----\n"

	for name, test := range map[string]struct {
		text    string
		want    []string // kid and algorithm of each key
		wantErr string
	}{
		"single key":              {text: validSet, want: []string{"2021 key ES256"}},
		"byte order mark":         {text: "\ufeff" + validSet + "\r\n", want: []string{"2021 key ES256"}},
		"too large":               {text: validSet + strings.Repeat(" ", 1<<20), wantErr: "is larger than 1 MiB"},
		"Keycloak JWKS":           {text: keycloakSet, want: []string{"V3rRzf_j RS256"}},
		"EdDSA and Ed25519":       {text: set(`"kid":"a","alg":"EdDSA",`+edKey, `"kid":"b","alg":"Ed25519",`+edKey), want: []string{"a EdDSA", "b Ed25519"}},
		"Cloud Foundry UAA JWKS":  {text: set(`"kid":"a","alg":"EdDSA","value":` + quote(pem) + `,` + edKey), want: []string{"a EdDSA"}},
		"null members":            {text: set(`"kid":"a","alg":"ES256","use":null,"d":null,"k":null,"x5t":null,` + ecKey), want: []string{"a ES256"}},
		"truncated coordinate":    {text: set(`"kid":"a","alg":"ES256",`+ecKey, `"kid":"b","alg":"ES256",`+ecKey[:len(ecKey)-8]+`"`), wantErr: `contains the key "b", which cannot verify "ES256" signatures`},
		"private key in UAA JWKS": {text: set(`"kid":"a","alg":"EdDSA","value":` + quote(strings.ReplaceAll(pem, "PUBLIC", "PRIVATE")) + `,` + edKey), wantErr: "contains a private key"},
		"no kid":                  {text: set(`"alg":"ES256",` + ecKey), want: []string{" ES256"}},
		"UTF-16":                  {text: testutil.UTF16(validSet), want: []string{"2021 key ES256"}},
		"private key in UTF-16":   {text: testutil.UTF16(`{"keys": [{"kty": "EC", "d": "x"}]}`), wantErr: "private key"},
		"Windows-1252":            {text: validSet + "\n\xfc", wantErr: "invalid UTF-8"},
		"PEM":                     {text: pem, wantErr: "contains PEM or a single key instead of a JWKS"},
		"bare JWK":                {text: "{" + ecKey + "}", wantErr: "contains PEM or a single key instead of a JWKS"},
		"private key in PEM":      {text: strings.ReplaceAll(pem, "PUBLIC", "PRIVATE"), wantErr: "contains a private key"},
		"private key":             {text: set(`"kid":"a","alg":"ES256","d":"jpsQnnGQmL-YBIffH1136cspYG6-0iY7X1fCE9-E9LI",` + ecKey), wantErr: "contains a private key"},
		"symmetric key":           {text: set(`"kid":"a","alg":"HS256","kty":"oct","k":"c2VjcmV0"`), wantErr: `contains the symmetric key "a"`},
		"private encryption key":  {text: set(`"kid":"a","use":"enc","d":"AA",` + rsaKey), wantErr: "contains a private key"},
		"no alg":                  {text: set(`"kid":"a",` + ecKey), wantErr: `contains the key "a" without an algorithm`},
		"kty as alg":              {text: set(`"kid":"a","alg":"EC",` + ecKey), wantErr: `contains the key "a" without an algorithm`},
		"alg does not match key":  {text: set(`"kid":"a","alg":"RS256",` + ecKey), wantErr: `contains the key "a", which cannot verify "RS256" signatures`},
		"short RSA key":           {text: set(`"kid":"a","alg":"RS256","kty":"RSA","e":"AQAB","n":"0vx7agoebGcQ"`), wantErr: "keys must be RSA (at least 2048 bits)"},
		"only encryption keys":    {text: set(`"use":"enc",` + rsaKey), wantErr: "contains no signing keys"},
		"empty JWKS":              {text: `{"keys":[]}`, wantErr: "contains no signing keys"},
		"discovery document":      {text: `{"issuer":"https://tokens.example.com"}`, wantErr: "is neither a JWKS nor"},
		"HTML page":               {text: "<html>", wantErr: "is neither a JWKS nor"},
		"empty file":              {text: "", wantErr: "is neither a JWKS nor"},
	} {
		former := config.Former{File: testutil.TempFile(t, "former.json", test.text), Until: time.Now().Add(time.Hour)}
		keys, err := former.Keys(time.Now())
		if test.wantErr != "" {
			if err == nil || !strings.Contains(err.Error(), test.wantErr) {
				t.Errorf("%s: got error %v, want %q", name, err, test.wantErr)
			}
			continue
		}

		var got []string
		for _, k := range keys {
			got = append(got, k.KID+" "+string(k.Algorithm))
		}
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: got keys %q, %v; want %q", name, got, err, test.want)
		}
	}
}

// A missing key file is a violation, unless keys.former.until has passed.
func TestFormerWarnings(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour

	for name, test := range map[string]struct {
		remaining  time.Duration // time until keys.former.until
		file       string        // contents; if empty, the file is not created
		warning    string
		violations []string
	}{
		"valid":          {remaining: day, file: keycloakSet},
		"expired":        {remaining: -day, warning: "has passed, so the former issuer's keys are not published"},
		"distant expiry": {remaining: 120*day + time.Hour, file: keycloakSet, warning: "is 120 days away"},
		"missing kid":    {remaining: day, file: `{"keys":[{"alg":"ES256",` + ecKey + `}]}`, warning: "contains a key without a kid"},
		"duplicate kid":  {remaining: day, file: `{"keys":[{"kid":"a","alg":"ES256",` + ecKey + `},{"kid":"a","alg":"ES256",` + ecKey + `}]}`, warning: `contains two keys with kid "a"`},
		"missing file":   {remaining: day, violations: []string{"keys.former.file:5"}},
	} {
		dir := t.TempDir()
		testutil.WriteFile(t, filepath.Join(dir, "token"), "hvs.x")
		if test.file != "" {
			testutil.WriteFile(t, filepath.Join(dir, "former.json"), test.file)
		}

		c, err := config.Parse(filepath.Join(dir, "signet.yaml"), []byte(`issuer: https://tokens.example.com
vault: {address: "https://vault.example.com", auth: {method: token_file, token_file: token}}
redis: {tls: {}}
rings: [{name: a}]
keys: {former: {file: former.json, until: `+time.Now().Add(test.remaining).Format(time.RFC3339)+`}}
`))
		if err != nil {
			t.Fatal(err)
		}

		warnings := c.Warnings()
		switch {
		case test.warning == "" && len(warnings) > 0:
			t.Errorf("%s: unexpected warnings: %+v", name, warnings)
		case test.warning != "" && (len(warnings) != 1 || !strings.Contains(warnings[0].Problem, test.warning)):
			t.Errorf("%s: got warnings %+v, want %q", name, warnings, test.warning)
		}
		if got := locations(t, c.CheckFiles()); !slices.Equal(got, test.violations) {
			t.Errorf("%s: got violations at %v, want %v", name, got, test.violations)
		}
	}
}
