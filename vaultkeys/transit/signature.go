package transit

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"

	"signet/signer"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
)

// errFormat deliberately does not quote the malformed input, which may contain most of a
// secret HMAC.
var errFormat = errors.New(`not of the form "vault:vN:BASE64"`)

// ParseSignature parses the "vault:vN:BASE64" output of transit/sign or transit/hmac. Only
// Vault's canonical form is accepted, so each signature has exactly one representation.
func ParseSignature(text []byte, encoding *base64.Encoding) (version int, sig []byte, err error) {
	rest, ok := bytes.CutPrefix(text, []byte("vault:v"))
	if !ok {
		return 0, nil, errFormat
	}
	digits, encoded, ok := bytes.Cut(rest, []byte(":"))
	if !ok || len(encoded) == 0 {
		return 0, nil, errFormat
	}
	version, ok = ParseVersion(string(digits))
	if !ok {
		return 0, nil, errFormat
	}

	// encoding/base64 skips line breaks even in strict mode. Two searches are much faster
	// than ContainsAny, which matters for the kilobytes of an ML-DSA signature.
	if bytes.IndexByte(encoded, '\r') >= 0 || bytes.IndexByte(encoded, '\n') >= 0 {
		return 0, nil, errFormat
	}
	sig, err = encoding.Strict().AppendDecode(nil, encoded)
	if err != nil {
		return 0, nil, errFormat
	}
	return version, sig, nil
}

// ParseVersion parses a key version in Vault's canonical form: a positive decimal with no
// sign or leading zeros. Each version thus has exactly one representation.
func ParseVersion(digits string) (version int, ok bool) {
	version, err := strconv.Atoi(digits)
	if err != nil || version > math.MaxInt32 {
		return 0, false
	}
	canonical := digits[0] >= '1' && digits[0] <= '9' // neither a sign nor a leading zero
	return version, canonical
}

// parseHMAC parses the output of transit/hmac and checks that it was computed with the
// given key version. Errors do not quote the output, because it may be a refresh token
// secret.
func parseHMAC(text string, version int) ([]byte, error) {
	usedVersion, mac, err := ParseSignature([]byte(text), base64.StdEncoding)
	switch {
	case err != nil:
		return nil, fmt.Errorf("parsing HMAC: %w", err)
	case usedVersion != version:
		return nil, fmt.Errorf("parsing HMAC: got version %d, want %d", usedVersion, version)
	case len(mac) != sha256.Size:
		return nil, fmt.Errorf("parsing HMAC: got %d bytes, want %d", len(mac), sha256.Size)
	}
	return mac, nil
}

type verifyRequest struct {
	Input         []byte `json:"input"`
	HMAC          string `json:"hmac"`
	HashAlgorithm string `json:"hash_algorithm"`
}

// VerifyHMAC reports whether mac is the HMAC of input under the given version of the HS256
// key at path (see [Paths.Verify]). Vault can verify with any version at or above
// min_decryption_version, including versions that can no longer sign
// (https://developer.hashicorp.com/vault/api-docs/secret/transit#verify-signed-data). For a
// retired or nonexistent version, VerifyHMAC returns false. An error means that validity
// could not be determined.
func VerifyHMAC(ctx context.Context, v ReadWriter, path string, version int, input, mac []byte) (bool, error) {
	in := verifyRequest{
		Input:         input,
		HMAC:          "vault:v" + strconv.Itoa(version) + ":" + base64.StdEncoding.EncodeToString(mac),
		HashAlgorithm: transitparams.Of(signer.HS256, 0).HashAlgorithm,
	}
	var out struct {
		Valid *bool `json:"valid"`
	}

	_, err := v.Write(ctx, path, in, &out)
	switch {
	case errors.Is(err, vaultapi.ErrVersionRejected): // the version is retired, or does not exist
		return false, nil
	case err != nil:
		return false, err
	case out.Valid == nil:
		return false, fmt.Errorf("%w: the verification result is missing", vaultapi.ErrMalformed)
	default:
		return *out.Valid, nil
	}
}
