package config

import (
	"cmp"
	"fmt"
	"strconv"

	"signet/internal/deployment"
	"signet/signer"
)

// NewKeyRSABits is the default size of a new RSA key, as required by OWASP ASVS 5 (11.2.3).
// Omitting rsa_bits from the configuration file still selects 2048 bits, because existing
// keys have that size.
const NewKeyRSABits = 3072

// A RingChoice describes the key ring of a new deployment.
type RingChoice struct {
	Name      string
	Algorithm signer.Algorithm
	RSABits   int // zero unless the algorithm uses RSA
}

// ChooseRing returns the key ring for an algorithm and an RSA key size, both given as
// unparsed user input. Empty strings select ES256 and [NewKeyRSABits], respectively.
func ChooseRing(name deployment.Name, algorithm, rsaBits string) (RingChoice, error) {
	alg, err := signer.ParseAlgorithm(cmp.Or(algorithm, string(signer.ES256)))
	if err != nil {
		return RingChoice{}, err
	}

	ring := RingChoice{Name: name.Ring(string(alg)), Algorithm: alg}
	switch {
	case !alg.RSA() && rsaBits != "":
		return RingChoice{}, fmt.Errorf("an RSA key size does not apply to %s: omit it, or choose an RS or PS algorithm", alg)
	case !alg.RSA():
	case rsaBits == "":
		ring.RSABits = NewKeyRSABits
	case rsaBits == "2048", rsaBits == "3072", rsaBits == "4096":
		ring.RSABits, _ = strconv.Atoi(rsaBits) // cannot fail for these values
	default:
		return RingChoice{}, fmt.Errorf("unsupported RSA key size %q: use 2048, 3072 or 4096", rsaBits)
	}
	return ring, nil
}
