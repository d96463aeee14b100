package httpapi

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"signet/signer"
)

// Every accepted name must give a valid header of its own, which nginx would not drop.
func FuzzParseClaimHeaders(f *testing.F) {
	for _, seed := range []string{"", "email,groups,tenant_id", "a_b,A-B", "a,,b", "sub", "a\n", "-"} {
		f.Add(seed, "")
	}
	for _, seed := range []string{"Groups:cognito:groups&Roles:https://example.com/roles", "EMAIL:mail", "a:sub", "a\n:b", ":", "a"} {
		f.Add("email", seed)
	}

	f.Fuzz(func(t *testing.T, list, joinedPairs string) {
		pairs := strings.FieldsFunc(joinedPairs, func(r rune) bool { return r == '&' })
		text := list + "&" + joinedPairs
		headers, err := parseClaimHeaders(list, pairs)
		if err != nil {
			return
		}

		var claims []string
		seen := map[string]bool{}
		for _, h := range headers {
			name := strings.ToLower(h.header)
			if !httpguts.ValidHeaderFieldName(name) || strings.ContainsAny(name, "_.") {
				t.Errorf("%q gave the header %q, which has a forbidden character", text, h.header)
			}
			if !strings.HasPrefix(name, "signet-claim-") {
				t.Errorf("%q gave the header %q, which lacks the prefix", text, h.header)
			}
			if seen[name] {
				t.Errorf("%q gave the header %q twice", text, h.header)
			}

			seen[name] = true
			claims = append(claims, h.claim)
		}

		want := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
		for _, pair := range pairs {
			want = append(want, pair[strings.Index(pair, ":")+1:])
		}

		if !slices.Equal(claims, want) {
			t.Errorf("%q gave the claims %q, want %q", text, claims, want)
		}
		if len(claims) > maxClaimHeaders {
			t.Errorf("%q gave %d claims, want at most %d", text, len(claims), maxClaimHeaders)
		}
		if slices.ContainsFunc(claims, signer.Registered) {
			t.Errorf("%q gave the claims %q, want no registered claim", text, claims)
		}
	})
}
