package assertion_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/clients/assertion"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

func TestPrivateKeyJWTAudience(t *testing.T) {
	t.Parallel()
	const other = "https://other.example.com"
	key := newKeyPair(t, "client-key")
	jwk, err := json.Marshal(key.jwk())
	if err != nil {
		t.Fatal(err)
	}
	publicPEM := pemtest.Public(t, key.jwk().Key)
	file := testutil.TempFile(t, "key.pem", publicPEM)

	sources := map[string]struct {
		keys           string
		allowsEndpoint bool
	}{
		"PEM string":   {keys: strconv.Quote(publicPEM)},
		"file":         {keys: fmt.Sprintf("{file: %q}", file)},
		"file, issuer": {keys: fmt.Sprintf("{file: %q, audience: issuer}", file)},
		"file, any":    {keys: fmt.Sprintf("{file: %q, audience: any}", file), allowsEndpoint: true},
		"JWKS":         {keys: fmt.Sprintf("{keys: [%s]}", jwk)},
		"JWKS, any":    {keys: fmt.Sprintf("{keys: [%s], audience: any}", jwk), allowsEndpoint: true},
		"JWK":          {keys: string(jwk)},
		"JWK, any":     {keys: "{audience: any, " + string(jwk[1:]), allowsEndpoint: true},
	}
	audiences := map[string]struct {
		aud                any
		byDefault, withAny bool // whether aud is accepted
	}{
		"issuer":               {signetURL, true, true},
		"issuer in a list":     {[]string{signetURL}, true, true},
		"endpoint":             {tokenEndpoint, false, true},
		"issuer and endpoint":  {[]string{signetURL, tokenEndpoint}, false, true},
		"another server":       {other, false, false},
		"issuer and another":   {[]string{signetURL, other}, false, false},
		"endpoint and another": {[]string{tokenEndpoint, other}, false, false},
		"empty list":           {[]string{}, false, false},
		"missing":              {nil, false, false},
	}

	for sourceName, source := range sources {
		v := newVerifier(t, "clients: [{id: billing, keys: "+source.keys+"}]", nil)
		for name, c := range audiences {
			t.Run(sourceName+"/"+name, func(t *testing.T) {
				t.Parallel()
				token := key.sign(t, privateKeyJWTClaims(time.Now(), name).with(claims{"aud": c.aud}))

				_, err := v.Verify(t.Context(), token, "")

				if c.byDefault || (c.withAny && source.allowsEndpoint) {
					expect.Equal(t, "error", err, nil)
					return
				}
				wantRejected(t, err, "aud must be "+signetURL+",")
				if rejected, ok := errors.AsType[*assertion.ValidationError](err); ok {
					expect.Equal(t, "whether the log names the setting", strings.Contains(rejected.Detail, "`audience: any`"), c.withAny)
				}
			})
		}
	}
}
