package vaultlog

import (
	"bytes"
	"slices"

	"signet/auditor/logscan"
	"signet/internal/humanize"
)

type signInput struct {
	Input     logscan.Text `json:"input"`
	Reference logscan.Text `json:"reference"`
}

type signResult struct {
	Signature  logscan.Text `json:"signature"`
	HMAC       logscan.Text `json:"hmac"`
	KeyVersion logscan.Text `json:"key_version"`
	Error      logscan.Text `json:"error"`
}

// maxItems limits the items that are read from a batch. It is ten times Signet's largest batch, and
// Vault's default limit for a JSON array.
const maxItems = 10_000

var longBatchProblem = "skipped the items of a batch after the first " + humanize.Thousands(maxItems)

// hasLongBatch reports whether readData would skip items of a request. It does not modify e.
func (e *Entry) hasLongBatch() bool {
	if bytes.Count(e.RequestData, []byte{','}) < maxItems {
		return false
	}
	parsed := *e
	parsed.readData()
	return parsed.longBatch
}

// readData parses RequestData and ResponseData.
func (e *Entry) readData() {
	var request struct {
		signInput
		BatchInput logscan.Raw  `json:"batch_input"`
		KeyVersion logscan.Text `json:"key_version"`
		Marshaling logscan.Text `json:"marshaling_algorithm"`
		Algorithm  logscan.Text `json:"algorithm"`
	}
	var response struct {
		signResult
		BatchResults logscan.Raw `json:"batch_results"`
	}

	logscan.Decode(e.RequestData, &request)
	logscan.Decode(e.ResponseData, &response)
	e.KeyVersion, e.Marshaling, e.Algorithm = request.KeyVersion, request.Marshaling, request.Algorithm
	inputs, moreInputs := logscan.List[signInput](request.BatchInput, maxItems)
	results, moreResults := logscan.List[signResult](response.BatchResults, maxItems)

	hasResult := results != nil || response.Signature != nil || response.HMAC != nil
	if e.Error == "" && !hasResult {
		// If Vault cannot decode a request, the error appears only in the response data.
		e.Error = string(response.Error)
	}
	if e.Verb == "keys" && e.Key != "" && e.Operation != "read" {
		e.retyped = hasRetypedKeyState(e.ResponseData)
	}

	if e.Verb != "sign" && e.Verb != "hmac" {
		return
	}
	e.longBatch = moreInputs || moreResults
	e.retyped = hasOtherType(response.BatchResults, '[') ||
		(len(results) > 0 && hasOtherType(bytes.TrimSpace(response.BatchResults[1:]), '{')) ||
		(len(results) > 0 && bytes.ContainsAny(results[0].KeyVersion, "[{"))
	e.LacksInputs = request.Input == nil && !slices.ContainsFunc(inputs, func(in signInput) bool { return in.Input != nil })
	e.IsBatch = inputs != nil || results != nil
	if !e.IsBatch {
		e.addItem(&request.signInput, &response.signResult, false)
		return
	}

	// Pair inputs with results by index. If one list is longer, keep its extra elements, so
	// that no signature is missed.
	n := max(len(inputs), len(results))
	e.Items = slices.Grow(e.Items, n)
	for i := range n {
		var in signInput
		var out signResult
		if i < len(inputs) {
			in = inputs[i]
		}
		if i < len(results) {
			out = results[i]
		}
		e.addItem(&in, &out, i < len(results))
	}
	if moreResults { // otherwise, failed items could hide the signatures after them
		e.Items = append(e.Items, Item{Signed: true})
	}
}

// addItem appends an item to e.Items. inBatchResults reports whether batch_results has an
// element for the item.
//
// A failed signature has key version 0, and a failed HMAC has an error. In a hashed log,
// however, even empty errors are hashed. addItem therefore ignores hashed errors, and
// [emptyHash] corrects the Signed field later.
func (e *Entry) addItem(in *signInput, out *signResult, inBatchResults bool) {
	it := Item{Input: in.Input, Reference: in.Reference, Error: out.Error, result: out.Signature}
	if out.HMAC != nil {
		it.result = out.HMAC
	}

	noResult := !inBatchResults && it.result == nil && out.KeyVersion == nil && it.Error == nil
	switch {
	case noResult:
		// If a response has neither a result nor an error, it was wrapped. The client then
		// uses the wrapping token to retrieve the signature.
		it.Signed = e.HasResponse && e.Error == ""
	case e.Verb == "hmac":
		it.Signed = len(it.result) > 0 && (len(it.Error) == 0 || Hashed(it.Error))
	default:
		it.KeyVersion = out.KeyVersion.Int()
		hasReadableSignature := len(it.result) > 0 && !Hashed(it.result)
		it.Signed = it.KeyVersion > 0 || hasReadableSignature
	}
	e.Items = append(e.Items, it)
}

// emptyHash is the audit log's hash of the empty string. It is nil until the hash has been
// learned from the log.
//
// Vault hashes empty strings too, such as the error of a successful item and the HMAC of a
// failed item. The hash cannot be requested from sys/audit-hash, which rejects empty input.
// Instead, it is learned from the error field of a successful signature, which can be
// recognized by its nonzero key version.
type emptyHash []byte

// apply learns the hash from e if it can. It then uses the hash to recognize failed HMACs
// in e, and clears their Signed field.
func (h *emptyHash) apply(e *Entry) {
	switch e.Verb {
	case "sign":
		for i := range e.Items {
			if it := &e.Items[i]; it.KeyVersion > 0 {
				h.learn(it.Error)
				return
			}
		}
	case "hmac":
		h.learnFromHMACs(e.Items)
		for i := range e.Items {
			if it := &e.Items[i]; len(*h) > 0 && bytes.Equal(it.result, *h) {
				it.Signed = false
			}
		}
	}
}

// learnFromHMACs learns the hash from a batch that has both failed and successful items.
// The HMAC of a failed item and the error of a successful item are both empty, so their
// hashes are equal. In no other case does an HMAC equal an error.
//
// It is enough to compare each item with the first, because in a mixed batch at least one
// item's outcome differs from that of the first.
func (h *emptyHash) learnFromHMACs(items []Item) {
	for i := range items {
		first, it := &items[0], &items[i]
		if bytes.Equal(first.result, it.Error) {
			h.learn(it.Error)
		} else if bytes.Equal(it.result, first.Error) {
			h.learn(it.result)
		}
	}
}

func (h *emptyHash) learn(hash []byte) {
	if Hashed(hash) && !bytes.Equal(*h, hash) {
		*h = bytes.Clone(hash)
	}
}
