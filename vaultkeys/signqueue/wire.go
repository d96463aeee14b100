package signqueue

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"

	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
)

// A batchRequest is the body of a batched transit/sign or transit/hmac request. All
// parameters are sent as strings because Vault policies can constrain string values but not
// numbers.
type batchRequest struct {
	KeyVersion          string       `json:"key_version"`
	HashAlgorithm       string       `json:"hash_algorithm,omitempty"` // transit/sign only
	Algorithm           string       `json:"algorithm,omitempty"`      // transit/hmac only
	SignatureAlgorithm  string       `json:"signature_algorithm,omitempty"`
	SaltLength          string       `json:"salt_length,omitempty"`
	MarshalingAlgorithm string       `json:"marshaling_algorithm,omitempty"`
	Prehashed           string       `json:"prehashed,omitempty"`
	BatchInput          []batchInput `json:"batch_input"`
}

// A batchInput requests one signature. Even a single signature is requested as a batch.
// That costs slightly more, but otherwise Vault would not log the reference that links the
// signature to its journal record.
type batchInput struct {
	Input     []byte `json:"input"` // marshaled as standard base64, as Vault expects
	Reference string `json:"reference"`
}

type batchResponse struct {
	Results []batchResult `json:"batch_results"`
}

// A batchResult is Vault's result for one batchInput.
type batchResult struct {
	Signature  signOutput `json:"signature"`   // from transit/sign
	KeyVersion int        `json:"key_version"` // from transit/sign
	HMAC       hmacOutput `json:"hmac"`        // from transit/hmac; the key version appears only in the "vault:v1:" prefix
	Error      string     `json:"error"`
	Reference  string     `json:"reference"`
}

// An output is a "vault:vN:BASE64" string, or the zero value if the field is missing. It is
// parsed during decoding, which avoids a copy of the kilobytes of an ML-DSA signature.
type output struct {
	version int
	raw     []byte
	err     error // kept for later, so that the response counts as invalid and is retried
}

type (
	signOutput output // with marshaling_algorithm=jws; see transitparams.Params
	hmacOutput output
)

func (o *signOutput) UnmarshalText(text []byte) error {
	o.version, o.raw, o.err = transit.ParseSignature(text, base64.RawURLEncoding)
	return nil
}

func (o *hmacOutput) UnmarshalText(text []byte) error {
	o.version, o.raw, o.err = transit.ParseSignature(text, base64.StdEncoding)
	return nil
}

// newTemplate returns a request for alg with no version or inputs.
func newTemplate(alg signer.Algorithm) batchRequest {
	params := transitparams.Of(alg, 0)
	if alg.Symmetric() {
		return batchRequest{Algorithm: params.HashAlgorithm} // transit/hmac's name for hash_algorithm
	}
	template := batchRequest{
		HashAlgorithm:       params.HashAlgorithm,
		SignatureAlgorithm:  params.SignatureAlgorithm,
		SaltLength:          params.SaltLength,
		MarshalingAlgorithm: params.MarshalingAlgorithm,
	}
	if params.Prehashed {
		template.Prehashed = "true"
	}
	return template
}

// request builds the Vault request for items, which must all belong to this lane.
func (l *lane) request(items []*item) *batchRequest {
	req := l.template
	req.KeyVersion = strconv.Itoa(l.key.version)
	req.BatchInput = make([]batchInput, len(items))
	for i, it := range items {
		req.BatchInput[i] = batchInput{Input: it.req.Sent, Reference: it.reference}
	}
	return &req
}

// errInvalidResponse indicates a 200 response that does not match the request or contains
// a bad signature. The whole response is discarded.
var errInvalidResponse = errors.New("invalid response from Vault")

// results returns each item's unverified signature, or Vault's error for that item. It
// returns errInvalidResponse if the response does not match the request.
func (r *batchResponse) results(items []*item) ([]result, error) {
	if len(r.Results) != len(items) {
		return nil, fmt.Errorf("%w: got %d results for %d inputs", errInvalidResponse, len(r.Results), len(items))
	}

	out := make([]result, len(items))
	for i := range r.Results {
		got := &r.Results[i]
		if got.Reference != items[i].reference {
			return nil, fmt.Errorf("%w: item %d: reference mismatch", errInvalidResponse, i)
		}
		if got.Error != "" {
			out[i].err = itemError(got.Error)
			continue
		}

		sig, err := got.signature(items[i].req.Key)
		if err != nil {
			return nil, fmt.Errorf("%w: item %d: %w", errInvalidResponse, i, err)
		}
		out[i].sig = sig
	}
	return out, nil
}

// signature returns the raw signature or HMAC, after checking that its version and length
// match the key.
func (r *batchResult) signature(key signer.Key) ([]byte, error) {
	out := output(r.Signature)
	if key.Algorithm.Symmetric() {
		out = output(r.HMAC)
	} else if r.KeyVersion != key.Version {
		return nil, fmt.Errorf("got key_version %d, want %d", r.KeyVersion, key.Version)
	}

	if out.err != nil {
		return nil, out.err
	}
	if out.raw == nil {
		return nil, errors.New("the signature is missing")
	}
	if out.version != key.Version {
		return nil, fmt.Errorf("signature prefix has version %d, want %d", out.version, key.Version)
	}

	want, err := signer.SignatureSize(key)
	if err != nil {
		return nil, err
	}
	if len(out.raw) != want {
		return nil, fmt.Errorf("signature is %d bytes, want %d", len(out.raw), want)
	}
	return out.raw, nil
}

// verify checks one randomly chosen signature, or every signature if the all argument is
// true. The choice is random because cycling through the positions in a batch could leave
// some positions permanently unchecked when traffic follows a regular pattern. HMACs are
// skipped because only Vault has the key.
func verify(items []*item, results []result, all bool) error {
	var signed []int // indexes of verifiable signatures
	for i := range results {
		if results[i].err == nil && !items[i].req.Key.Algorithm.Symmetric() {
			signed = append(signed, i)
		}
	}
	if len(signed) == 0 {
		return nil
	}

	if !all {
		pick := rand.IntN(len(signed)) //nolint:gosec // G404: Vault cannot see the choice before responding
		signed = signed[pick : pick+1]
	}
	for _, i := range signed {
		if err := signer.CheckSignature(items[i].req.Key, items[i].req.Input, results[i].sig); err != nil {
			return fmt.Errorf("%w: item %d: %w", errInvalidResponse, i, err)
		}
	}
	return nil
}

// itemError converts Vault's message for a rejected item to an error. Package vaultapi does
// not report per-item errors, because the response status is 200.
func itemError(msg string) error {
	if vaultapi.IsVersionRejected(msg) {
		return fmt.Errorf("%w: Vault: %s", signer.ErrVersionRejected, msg)
	}
	return fmt.Errorf("%w: Vault: %s", signer.ErrUnavailable, msg)
}
