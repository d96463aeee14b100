package config_test

import (
	"strings"
	"testing"

	"signet/config"
	"signet/signer"
)

func TestChooseRing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		algorithm, rsaBits string
		want               config.RingChoice
		wantErr            string
	}{
		{want: config.RingChoice{Name: "shop-es256", Algorithm: signer.ES256}},
		{algorithm: "ES384", want: config.RingChoice{Name: "shop-es384", Algorithm: signer.ES384}},
		{algorithm: "EdDSA", want: config.RingChoice{Name: "shop-eddsa", Algorithm: signer.EdDSA}},
		{algorithm: "RS256", want: config.RingChoice{Name: "shop-rs256", Algorithm: signer.RS256, RSABits: 3072}},
		{algorithm: "RS512", rsaBits: "2048", want: config.RingChoice{Name: "shop-rs512", Algorithm: signer.RS512, RSABits: 2048}},
		{algorithm: "PS384", rsaBits: "4096", want: config.RingChoice{Name: "shop-ps384", Algorithm: signer.PS384, RSABits: 4096}},
		{algorithm: "none", wantErr: "use one of ES256, ES384"},
		{algorithm: "es384", wantErr: `unknown algorithm "es384"`},
		{rsaBits: "3072", wantErr: "does not apply to ES256"},
		{algorithm: "RS256", rsaBits: "1024", wantErr: "use 2048, 3072 or 4096"},
		{algorithm: "RS256", rsaBits: "0", wantErr: "use 2048, 3072 or 4096"},
	} {
		got, err := config.ChooseRing("shop", c.algorithm, c.rsaBits)
		if got != c.want || (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("ChooseRing(%q, %q) = %+v, %v; want %+v, %q", c.algorithm, c.rsaBits, got, err, c.want, c.wantErr)
		}
	}
}
