package stack

import (
	"io"
	"strings"
	"testing"
)

func TestAlgorithmFlags(t *testing.T) {
	// Each case maps the arguments to a substring that is expected in signet.yaml or in the
	// error.
	for args, want := range map[string]string{
		"":                                       `{name: "signet-es256", algorithm: "ES256", publish_delay`,
		"-rsa-bits 3072":                         `{name: "signet-es256", algorithm: "ES256", publish_delay`,
		"--algorithm ES384":                      `{name: "signet-es384", algorithm: "ES384", publish_delay`,
		"--algorithm RS256":                      `{name: "signet-rs256", algorithm: "RS256", rsa_bits: 3072,`,
		"--algorithm PS256 --rsa-bits 2048":      `{name: "signet-ps256", algorithm: "PS256", rsa_bits: 2048,`,
		"-algorithms RS256":                      `{name: "signet-rs256", algorithm: "RS256", publish_delay`,
		"-algorithms ES256,RS256 -rsa-bits 4096": `{name: "signet-rs256", algorithm: "RS256", rsa_bits: 4096,`,
		"-algorithm ES384 -algorithms RS256":     "use either",
		"-algorithm ES256,RS256":                 "use either",
		"-algorithm ES384 -rsa-bits 3072":        "does not apply to ES384",
	} {
		cfg, err := FromArgs(strings.Fields(args), io.Discard, io.Discard)
		got := signetYAML(addresses{}, cfg.Algorithms, cfg.RSABits, "", "")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("args %q: got %s, want it to contain %s", args, got, want)
		}
	}
}
