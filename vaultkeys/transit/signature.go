package transit

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"signet/signer"
	"signet/vaultkeys/vaultapi"
)

// errForm does not quote the malformed text, because the text may contain most of a valid HMAC, which
// may be a secret.
var errForm = errors.New(`not of the form "vault:vN:BASE64"`)

// ParseSignature reads the answer of transit/sign or transit/hmac: "vault:vN:" and the
// signature. encoding is that of the signature, see [SignatureEncoding]. ParseSignature accepts
// only the spelling that Vault writes, so that a signature has only one valid text.
func ParseSignature(s string, encoding *base64.Encoding) (version int, sig []byte, err error) {
	rest, ok := strings.CutPrefix(s, "vault:v")
	if !ok {
		return 0, nil, errForm
	}
	digits, encoded, ok := strings.Cut(rest, ":")
	if !ok || encoded == "" {
		return 0, nil, errForm
	}
	version, ok = ParseVersion(digits)
	if !ok {
		return 0, nil, errForm
	}
	// Strict does not refuse line breaks, which encoding/base64 skips.
	if strings.ContainsAny(encoded, "\r\n") {
		return 0, nil, errForm
	}
	sig, err = encoding.Strict().DecodeString(encoded)
	if err != nil {
		return 0, nil, errForm
	}
	return version, sig, nil
}

// ParseVersion reads the number of a key version as Vault writes it: a positive decimal number
// without a sign or leading zeros. Any other text is refused, so that no version has two names.
func ParseVersion(digits string) (version int, ok bool) {
	version, err := strconv.Atoi(digits)
	if err != nil || version > math.MaxInt32 {
		return 0, false
	}
	isCanonical := digits[0] >= '1' && digits[0] <= '9' // neither a sign nor a leading zero
	return version, isCanonical
}

// SignatureEncoding returns how Vault encodes the signatures of an algorithm.
func SignatureEncoding(a signer.Algorithm) *base64.Encoding {
	if a.Symmetric() {
		return base64.StdEncoding // in answers of transit/hmac
	}
	return base64.RawURLEncoding // in answers of transit/sign with marshaling_algorithm=jws, see Params
}

// parseHMAC reads an answer of transit/hmac, which must come from this version of the key. Its
// errors do not quote the text, which may be a secret: refresh tokens are made with such HMACs.
func parseHMAC(text string, version int) ([]byte, error) {
	usedVersion, mac, err := ParseSignature(text, base64.StdEncoding)
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading an HMAC: %w", err)
	case usedVersion != version:
		return nil, fmt.Errorf("reading an HMAC: it is of version %d, not %d", usedVersion, version)
	case len(mac) != sha256.Size:
		return nil, fmt.Errorf("reading an HMAC: it has %d bytes, not %d", len(mac), sha256.Size)
	}
	return mac, nil
}

type verifyRequest struct {
	Input         []byte `json:"input"`
	HMAC          string `json:"hmac"`
	HashAlgorithm string `json:"hash_algorithm"`
}

// VerifyHMAC has Vault check whether mac is the HMAC of input under a version of an HS256 key. path is
// that of [Paths.Verify]. Vault verifies with every version from min_decryption_version on, even with
// versions that do not sign any more
// (https://developer.hashicorp.com/vault/api-docs/secret/transit#verify-signed-data). For all
// other versions the result is false. An error means that the answer is unknown.
func VerifyHMAC(ctx context.Context, v ReadWriter, path string, version int, input, mac []byte) (bool, error) {
	in := verifyRequest{
		Input:         input,
		HMAC:          "vault:v" + strconv.Itoa(version) + ":" + base64.StdEncoding.EncodeToString(mac),
		HashAlgorithm: ParamsOf(signer.HS256, 0).HashAlgorithm,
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
		return false, fmt.Errorf("%w: no verdict", vaultapi.ErrMalformed)
	default:
		return *out.Valid, nil
	}
}
