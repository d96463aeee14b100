package main

import (
	"fmt"
	"slices"
	"strings"

	"signet/config"
	"signet/internal/deployment"
	"signet/internal/transitname"
	"signet/signer"
	"signet/vaultkeys/transitparams"
)

// ring is a key ring: a transit key whose versions sign tokens.
type ring struct {
	name      string
	algorithm signer.Algorithm
	rsaBits   int // if zero, the signet.yaml default applies
}

// keyType returns the ring's transit key type, or "" if the algorithm is unknown.
func (r ring) keyType() string { return transitparams.Of(r.algorithm, r.rsaBits).KeyType }

// readRings returns the rings listed in the environment. If none are listed, it returns the ring
// that `signet init` would create.
func readRings(getenv func(string) string) ([]ring, error) {
	list, algorithm, rsaBits := getenv(ringsVariable.name), getenv(algorithmVariable.name), getenv(rsaBitsVariable.name)
	if list == "" {
		if _, err := signer.ParseAlgorithm(algorithm); algorithm != "" && err != nil {
			return nil, fmt.Errorf("--algorithm or %s: %w", algorithmVariable.name, err)
		}
		choice, err := config.ChooseRing(deployment.Default, algorithm, rsaBits)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", rsaBitsVariable.name, err)
		}
		return []ring{{name: choice.Name, algorithm: choice.Algorithm, rsaBits: choice.RSABits}}, nil
	}

	if algorithm != "" {
		return nil, fmt.Errorf("set either %s or %s, not both", algorithmVariable.name, ringsVariable.name)
	}
	rings, err := parseRings(list)
	if err != nil || rsaBits == "" {
		return rings, err
	}

	if !slices.ContainsFunc(rings, func(r ring) bool { return r.algorithm.RSA() }) {
		return nil, fmt.Errorf("%s is set, but %s contains no RS or PS algorithm", rsaBitsVariable.name, ringsVariable.name)
	}
	for i, r := range rings {
		if !r.algorithm.RSA() {
			continue
		}
		choice, err := config.ChooseRing(deployment.Default, string(r.algorithm), rsaBits)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", rsaBitsVariable.name, err)
		}
		rings[i].rsaBits = choice.RSABits
	}
	return rings, nil
}

func parseRings(text string) (rings []ring, err error) {
	for item := range strings.SplitSeq(text, ",") {
		name, algorithm, _ := strings.Cut(strings.TrimSpace(item), "=")
		r := ring{name: name, algorithm: signer.Algorithm(algorithm)}
		if !transitname.ValidKey(name) || r.keyType() == "" {
			return nil, fmt.Errorf("%s=%s: %q is not NAME=ALGORITHM with a valid ring name and a supported algorithm: for example, %[1]s=signet-es256=ES256,signet-rs256=RS256",
				ringsVariable.name, text, item)
		}
		if _, err := signer.ParseAlgorithm(algorithm); err != nil { // the build may lack it
			return nil, fmt.Errorf("%s: %w", ringsVariable.name, err)
		}
		rings = append(rings, r)
	}
	return rings, nil
}
