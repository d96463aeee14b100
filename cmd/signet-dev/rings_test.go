package main

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

func TestReadRings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		algorithm, rsaBits, rings string
		want, wantErr             string
	}{
		{want: "signet-es256:ecdsa-p256"},
		{algorithm: "ES384", want: "signet-es384:ecdsa-p384"},
		{algorithm: "RS256", want: "signet-rs256:rsa-3072"},
		{algorithm: "PS256", rsaBits: "4096", want: "signet-ps256:rsa-4096"},
		{rings: "a=ES256,b=RS256", want: "a:ecdsa-p256 b:rsa-2048"},
		{rings: "a=ES256,b=RS256", rsaBits: "3072", want: "a:ecdsa-p256 b:rsa-3072"},
		{algorithm: "ES257", wantErr: "--algorithm or SIGNET_DEV_ALGORITHM: unknown algorithm"},
		{rsaBits: "3072", wantErr: "does not apply to ES256"},
		{rings: "a=ES256", algorithm: "ES384", wantErr: "not both"},
		{rings: "a=ES256", rsaBits: "3072", wantErr: "no RS or PS algorithm"},
		{rings: "b=RS256", rsaBits: "1024", wantErr: "use 2048, 3072 or 4096"},
	} {
		env := map[string]string{"SIGNET_DEV_ALGORITHM": c.algorithm, "SIGNET_DEV_RSA_BITS": c.rsaBits, "SIGNET_DEV_RINGS": c.rings}
		rings, err := readRings(func(name string) string { return env[name] })
		var got []string
		for _, r := range rings {
			got = append(got, r.name+":"+r.keyType())
		}
		if strings.Join(got, " ") != c.want || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%v: got %q, %v; want %q, %q", env, got, err, c.want, c.wantErr)
		}
	}
}

func TestSignsWithChosenAlgorithm(t *testing.T) {
	t.Parallel()
	i := start(t, map[string]string{"SIGNET_DEV_ALGORITHM": "RS256"})
	status, members := i.postForm("test", "/oauth2/token", url.Values{"grant_type": {"client_credentials"}})
	token, err := jose.ParseSignedCompact(i.requireString(status, members, "access_token"), []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		t.Fatal(err)
	}
	if bits := 8 * len(token.Signatures[0].Signature); bits != 3072 {
		t.Errorf("got a %d-bit signature, want 3072", bits)
	}
}
