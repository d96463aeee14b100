package signqueue

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"

	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// batchRequest is the body of a request to transit/sign or transit/hmac with batch_input.
// All parameters are JSON strings: Vault's policies restrict only those, and let numbers pass.
type batchRequest struct {
	KeyVersion          string       `json:"key_version"`
	HashAlgorithm       string       `json:"hash_algorithm,omitempty"` // for transit/sign
	Algorithm           string       `json:"algorithm,omitempty"`      // the same for transit/hmac
	SignatureAlgorithm  string       `json:"signature_algorithm,omitempty"`
	SaltLength          string       `json:"salt_length,omitempty"`
	MarshalingAlgorithm string       `json:"marshaling_algorithm,omitempty"`
	Prehashed           string       `json:"prehashed,omitempty"`
	BatchInput          []batchInput `json:"batch_input"`
}

// batchInput asks for one signature. A request for a single signature has a batch_input, too. Without
// it the request would be a little cheaper, but Vault would not log the reference, by which the
// signature's record in the journal is found.
type batchInput struct {
	Input     []byte `json:"input"` // package json encodes it in standard base64, as Vault wants
	Reference string `json:"reference"`
}

type batchReply struct {
	Results []batchResult `json:"batch_results"`
}

// batchResult is Vault's answer to one batchInput.
type batchResult struct {
	Signature  string `json:"signature"`   // from transit/sign
	KeyVersion int    `json:"key_version"` // from transit/sign
	HMAC       string `json:"hmac"`        // from transit/hmac, which tells the key version only in the prefix "vault:v1:"
	Error      string `json:"error"`
	Reference  string `json:"reference"`
}

// newTemplate returns a request for signatures of an algorithm, without version and inputs.
func newTemplate(alg signer.Algorithm) batchRequest {
	params := transit.ParamsOf(alg, 0)
	if alg.Symmetric() {
		return batchRequest{Algorithm: params.HashAlgorithm} // transit/hmac has another name for hash_algorithm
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

// request returns a request for the signatures of items, which all belong to the lane.
func (l *lane) request(items []*item) *batchRequest {
	req := l.template
	req.KeyVersion = strconv.Itoa(l.key.version)
	req.BatchInput = make([]batchInput, len(items))
	for i, it := range items {
		req.BatchInput[i] = batchInput{Input: it.req.Sent, Reference: it.reference}
	}
	return &req
}

// errFaulty means that Vault's reply has status 200 and does not fit the request, or has a wrong
// signature. The whole reply is discarded then.
var errFaulty = errors.New("faulty reply from Vault")

// results returns each item's signature, or the error with which Vault refused that item. It does not
// verify the signatures. If the reply does not fit the request, it returns errFaulty.
func (r *batchReply) results(items []*item) ([]result, error) {
	if len(r.Results) != len(items) {
		return nil, fmt.Errorf("%w: %d results for %d inputs", errFaulty, len(r.Results), len(items))
	}
	out := make([]result, len(items))
	for i := range r.Results {
		got := &r.Results[i]
		if got.Reference != items[i].reference {
			return nil, fmt.Errorf("%w: item %d echoes another reference", errFaulty, i)
		}
		if got.Error != "" {
			out[i].err = itemError(got.Error)
			continue
		}
		sig, err := got.signature(items[i].req.Key)
		if err != nil {
			return nil, fmt.Errorf("%w: item %d: %w", errFaulty, i, err)
		}
		out[i].sig = sig
	}
	return out, nil
}

// signature returns the raw signature, or the raw HMAC. It fails if the version or the length does not fit
// the key.
func (r *batchResult) signature(key signer.Key) ([]byte, error) {
	text := r.Signature
	if key.Algorithm.Symmetric() {
		text = r.HMAC
	} else if r.KeyVersion != key.Version {
		return nil, fmt.Errorf("key_version %d instead of %d", r.KeyVersion, key.Version)
	}
	version, sig, err := transit.ParseSignature(text, transit.SignatureEncoding(key.Algorithm))
	if err != nil {
		return nil, err
	}
	if version != key.Version {
		return nil, fmt.Errorf("prefix of version %d instead of %d", version, key.Version)
	}
	want, err := signer.SignatureSize(key)
	if err != nil {
		return nil, err
	}
	if len(sig) != want {
		return nil, fmt.Errorf("a signature of %d bytes instead of %d", len(sig), want)
	}
	return sig, nil
}

// verify verifies one signature of a reply, or all of them if all is true. It draws the one at random. If
// it chose the first, then the second and so on, regular traffic could leave some places in a batch
// unchecked for ever. verify does not check HMACs, because only Vault has their key.
func verify(items []*item, results []result, all bool) error {
	var signed []int // the indexes of the signatures that can be verified
	for i := range results {
		if results[i].err == nil && !items[i].req.Key.Algorithm.Symmetric() {
			signed = append(signed, i)
		}
	}
	if len(signed) == 0 {
		return nil
	}
	if !all {
		drawn := rand.IntN(len(signed)) //nolint:gosec // G404: Vault cannot see the draw before it answers
		signed = signed[drawn : drawn+1]
	}
	for _, i := range signed {
		if err := signer.CheckSignature(items[i].req.Key, items[i].req.Input, results[i].sig); err != nil {
			return fmt.Errorf("%w: item %d: %w", errFaulty, i, err)
		}
	}
	return nil
}

// itemError returns the error for an item that Vault refused, given Vault's text. Package vaultapi
// returns no error for such an item, because the reply as a whole has status 200.
func itemError(text string) error {
	if vaultapi.VersionRefused(text) {
		return fmt.Errorf("%w: Vault: %s", signer.ErrVersionRefused, text)
	}
	return fmt.Errorf("%w: Vault: %s", signer.ErrUnavailable, text)
}
