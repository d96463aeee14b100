package vaulttest

import (
	"slices"
	"strings"

	"signet/signer"
)

// mldsaParameterSet returns the parameter set of a key type such as mldsa-65.
func mldsaParameterSet(typ string) (set string, ok bool) {
	set, ok = strings.CutPrefix(typ, "mldsa-")
	return set, ok && slices.Contains([]string{"44", "65", "87"}, set)
}

// mldsaAlgorithm returns the JWS algorithm of a key type, or "" if the type is not ML-DSA.
func mldsaAlgorithm(typ string) signer.Algorithm {
	if set, ok := mldsaParameterSet(typ); ok {
		return signer.Algorithm("ML-DSA-" + set)
	}
	return ""
}

// mldsaType returns the fake's name for the ML-DSA key type that a request asks for. It
// rejects the request as f.Server would.
func (f *Fake) mldsaType(typ, parameterSet string) (string, *rejection) {
	switch {
	case f.Server == OpenBao && mldsaAlgorithm(typ) != "":
		return typ, nil
	case f.Server == OpenBao || typ != "ml-dsa":
		return "", badRequest("unknown key type %s", typ)
	case mldsaAlgorithm("mldsa-"+parameterSet) == "":
		return "", badRequest("invalid parameter set %s for key type %s", parameterSet, typ)
	case f.Server == VaultCommunity:
		return "", badRequest("key type %s is only available in enterprise versions of Vault", typ)
	}
	return "mldsa-" + parameterSet, nil
}
