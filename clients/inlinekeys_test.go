package clients_test

import (
	"crypto/ed25519"
	"slices"
	"strconv"
	"strings"
	"testing"

	"signet/clients"
	"signet/internal/jws"
	"signet/testutil"
)

// keyLayouts returns one render function for each way to write a list of keys in YAML. Each
// function assumes that the setting's name is indented by four spaces.
func keyLayouts(t *testing.T) map[string]func(seeds []byte) string {
	t.Helper()
	join := func(seeds []byte, separator string, render func(seed byte) string) string {
		var keys []string
		for _, seed := range seeds {
			keys = append(keys, render(seed))
		}
		return strings.Join(keys, separator)
	}

	jwks := func(seeds []byte) string {
		return `{"keys": [` + join(seeds, ", ", func(s byte) string { return `{"kty": "OKP", "crv": "Ed25519", "x": "` + jwkX(s) + `"}` }) + "]}"
	}
	pems := func(seeds []byte) string { return join(seeds, "", func(s byte) string { return publicPEM(t, s) }) }
	literal := func(text string) string { return strings.ReplaceAll("|\n"+strings.TrimSpace(text), "\n", "\n      ") }

	return map[string]func([]byte) string{
		"flow JWKS": jwks,
		"block JWKS": func(seeds []byte) string {
			return "\n      keys:" + join(seeds, "", func(s byte) string {
				return "\n        - kty: OKP # a comment\n          crv: Ed25519\n          x: " + strconv.Quote(jwkX(s))
			})
		},
		"literal JWKS":       func(seeds []byte) string { return literal(jwks(seeds)) },
		"single-quoted JWKS": func(seeds []byte) string { return "'" + jwks(seeds) + "'" },
		"double-quoted JWKS": func(seeds []byte) string { return strconv.Quote(jwks(seeds)) },
		"literal PEM":        func(seeds []byte) string { return literal(pems(seeds)) },
		"double-quoted PEM":  func(seeds []byte) string { return strconv.Quote(pems(seeds)) },
	}
}

// seedsOf returns the seeds from which publicKey generated the keys in source.
func seedsOf(t *testing.T, source clients.KeySource) (seeds []byte) {
	t.Helper()
	if source == (clients.KeySource{}) {
		return nil
	}
	keys, err := jws.ParseKeys([]byte(source.Set))
	if err != nil {
		t.Fatalf("parsing %q: %v", source.Set, err)
	}
	for _, key := range keys {
		for seed := range byte(10) {
			if public, _ := key.Key.(ed25519.PublicKey); public.Equal(publicKey(seed)) {
				seeds = append(seeds, seed)
			}
		}
	}
	return seeds
}

// After a rejected edit, only keys that appear in both versions of the file remain valid.
func TestRejectedEditKeepsKeysIndividually(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after, want []byte }{
		"second key added": {[]byte{1}, []byte{1, 2}, []byte{1}},
		"key inserted":     {[]byte{1, 2}, []byte{1, 3, 2}, []byte{1, 2}},
		"key removed":      {[]byte{1, 2, 3}, []byte{1, 3}, []byte{1, 3}},
		"key replaced":     {[]byte{1, 2}, []byte{3, 2}, []byte{2}},
		"keys reordered":   {[]byte{1, 2}, []byte{2, 1}, []byte{1, 2}},
		"all replaced":     {[]byte{1, 2}, []byte{3, 4}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for layout, render := range keyLayouts(t) {
				for _, typo := range []string{"    audiance: x\n", "\tx\n"} {
					text := func(seeds []byte, typo string) string {
						return "issuers:\n  - name: ci\n    issuer: https://ci\n    jwks: " + render(seeds) + "\n" + typo +
							"clients:\n  - id: a\n    keys: " + render(seeds) + "\n" + typo
					}
					f := newFixture(t, testutil.TempFile(t, "clients.yaml", text(c.before, "")))

					testutil.WriteFile(t, f.path, text(c.after, typo))
					if f.Reload() == nil {
						t.Fatalf("%s, typo %q: file was accepted", layout, typo)
					}

					client, _ := f.Lookup("a")
					for owner, source := range map[string]clients.KeySource{"client": client.Keys, "issuer": f.Issuers("https://ci")[0].Keys} {
						if got := seedsOf(t, source); !slices.Equal(got, c.want) {
							t.Errorf("%s, typo %q: got %s keys %v, want %v", layout, typo, owner, got, c.want)
						}
					}
				}
			}
		})
	}
}
