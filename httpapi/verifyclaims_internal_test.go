package httpapi

import (
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"
)

// Every accepted name must give a valid header of its own, which nginx would not drop.
func FuzzParseClaimHeaders(f *testing.F) {
	for _, seed := range []string{"", "email,groups,tenant_id", "a_b,A-B", "a,,b", "sub", "a\n", "-"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		headers, err := parseClaimHeaders(text)
		if err != nil {
			return
		}
		var claims []string
		seen := map[string]bool{}
		for _, h := range headers {
			name := strings.ToLower(h.header)
			if !httpguts.ValidHeaderFieldName(name) || !strings.HasPrefix(name, "signet-claim-") || strings.ContainsAny(name, "_.") || seen[name] {
				t.Errorf("%q gave the header %q", text, h.header)
			}
			seen[name] = true
			claims = append(claims, h.claim)
		}
		if strings.Join(claims, ",") != text || len(claims) > maxClaimHeaders {
			t.Errorf("%q gave the claims %q", text, claims)
		}
	})
}
