package signqueue_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/transitparams"
)

func resultsOf(resp map[string]any) []any {
	list, _ := resp["batch_results"].([]any)
	return list
}

// faults lists ways to corrupt a 200 response that contains two signatures.
var faults = map[string]func(resp map[string]any){
	"missing result": func(resp map[string]any) {
		resp["batch_results"] = resultsOf(resp)[:1]
	},
	"extra result": func(resp map[string]any) {
		results := resultsOf(resp)
		resp["batch_results"] = append(results, results[0])
	},
	"no results":         func(resp map[string]any) { delete(resp, "batch_results") },
	"swapped references": func(resp map[string]any) { swap(resp, "reference") },
	"missing reference":  func(resp map[string]any) { delete(resultOf(resp, 1), "reference") },
	"wrong key_version":  func(resp map[string]any) { resultOf(resp, 1)["key_version"] = 2 },
	"key_version 0":      func(resp map[string]any) { resultOf(resp, 1)["key_version"] = 0 },
	"wrong prefix":       func(resp map[string]any) { replacePrefix(resp, "vault:v2:") },
	"no prefix":          func(resp map[string]any) { replacePrefix(resp, "") },
	"prefix v01":         func(resp map[string]any) { replacePrefix(resp, "vault:v01:") },
	"line break":         func(resp map[string]any) { replacePrefix(resp, "vault:v1:\n") },
	"padded signature": func(resp map[string]any) { // a JWS uses base64url without padding (RFC 7515 section 2)
		r := resultOf(resp, 1)
		r["signature"] = fmt.Sprint(r["signature"], "==")
	},
	"short signature":    func(resp map[string]any) { resultOf(resp, 1)["signature"] = "vault:v1:AAAA" },
	"empty signature":    func(resp map[string]any) { resultOf(resp, 1)["signature"] = "" },
	"swapped signatures": func(resp map[string]any) { swap(resp, "signature") },
	"all zeros": func(resp map[string]any) { // some libraries accept an all-zero ECDSA signature (CVE-2022-21449)
		for i := range 2 {
			resultOf(resp, i)["signature"] = "vault:v1:" + strings.Repeat("A", 86)
		}
	},
}

// swap exchanges a field between the two results.
func swap(resp map[string]any, field string) {
	first, second := resultOf(resp, 0), resultOf(resp, 1)
	first[field], second[field] = second[field], first[field]
}

// replacePrefix replaces the second signature's "vault:v1:" prefix.
func replacePrefix(resp map[string]any, prefix string) {
	r := resultOf(resp, 1)
	r["signature"] = strings.Replace(fmt.Sprint(r["signature"]), "vault:v1:", prefix, 1)
}

// corrupt changes one base64 character of the ith signature.
func corrupt(resp map[string]any, i int) {
	r := resultOf(resp, i)
	text := []byte(fmt.Sprint(r["signature"]))
	pos := len(text) - 10
	if text[pos] == 'A' {
		text[pos] = 'B'
	} else {
		text[pos] = 'A'
	}
	r["signature"] = string(text)
}

// A faultyVault pairs a queue with a fake Vault whose responses are modified.
type faultyVault struct {
	*spy
	queue   *signqueue.Queue
	key     signer.Key
	reloads atomic.Int32 // calls to Config.Reload
}

// newFaultyVault returns a faultyVault that passes each response to the edit function,
// along with the request number, which starts at 1.
func newFaultyVault(t *testing.T, edit func(n int, resp map[string]any)) *faultyVault {
	t.Helper()
	v := &faultyVault{}
	v.spy, v.key = newSpyWithKey()
	v.onResponse = func(n int, resp map[string]any) error {
		edit(n, resp)
		return nil
	}
	v.queue = newQueue(v.spy, func(c *signqueue.Config) {
		c.InFlight = 1
		c.Reload = func(_ context.Context, ring string) error {
			if ring != batchRing {
				t.Errorf("reloaded ring %q, want %q", ring, batchRing)
			}
			v.reloads.Add(1)
			return nil
		}
	})
	return v
}

// signBatch requests one signature with the reference "first" and then queues a batch of
// the given size behind it. The items in that batch have the references "0", "1" and so on.
func (v *faultyVault) signBatch(t *testing.T, size int) (first outcome, batch []outcome) {
	t.Helper()
	v.gate = make(chan struct{})
	firstOut := signAndSettle(t.Context(), v.queue, request(v.key, "first"))
	var outs []<-chan outcome
	for i := range size {
		outs = append(outs, signAndSettle(t.Context(), v.queue, request(v.key, fmt.Sprint(i))))
	}
	close(v.gate)
	for _, out := range outs {
		batch = append(batch, <-out)
	}
	first = <-firstOut
	synctest.Wait() // lets the queue delete the idle lane
	return first, batch
}

func (v *faultyVault) mustVerifyBatch(t *testing.T, first outcome, batch []outcome) {
	t.Helper()
	mustVerify(t, request(v.key, "first"), first)
	for i, o := range batch {
		mustVerify(t, request(v.key, fmt.Sprint(i)), o)
	}
}

// These constants number the Vault requests made during the first call to signBatch.
// Request 1 carries the item with the reference "first".
const (
	batchRequest = 2
	retryRequest = 3 // sent if the batch's response was invalid
)

// No signatures from an invalid response are delivered. The ring is reloaded and the batch
// is retried.
func TestInvalidResponseIsDiscarded(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newFaultyVault(t, func(n int, resp map[string]any) {
					if n == batchRequest {
						fault(resp)
					}
				})
				first, batch := v.signBatch(t, 2)
				v.mustVerifyBatch(t, first, batch)
				v.wantOneRetry(t)
				closeQueue(t, v.queue)
			})
		})
	}
}

// A paused VM resumes with stale clocks, and only the timestamp in Vault's response reveals
// this. The tokens would have incorrect timestamps, so the queue discards them and reloads
// the ring without retrying.
func TestClockSkew(t *testing.T) {
	for name, c := range map[string]struct {
		vaultAhead time.Duration
		skewed     bool
	}{
		"an hour behind Vault":   {vaultAhead: time.Hour, skewed: true},
		"an hour ahead of Vault": {vaultAhead: -time.Hour, skewed: true},
		"within the limit":       {vaultAhead: 4 * time.Second},
	} {
		s, key := newSpyWithKey()
		s.Skew(c.vaultAhead)
		reloads := 0
		q := newQueue(s, func(cfg *signqueue.Config) {
			cfg.ClockSkew = 5 * time.Second
			cfg.Reload = func(context.Context, string) error { reloads++; return nil }
		})
		_, err := q.Sign(t.Context(), request(key, "x"))

		closeQueue(t, q)
		switch {
		case c.skewed && (!errors.Is(err, signer.ErrUnavailable) || reloads != 1 || len(s.requests()) != 1):
			t.Errorf("%s: got %v after %d requests and %d reloads, want signer.ErrUnavailable after one of each", name, err, len(s.requests()), reloads)
		case !c.skewed && err != nil:
			t.Errorf("%s: %v", name, err)
		}
	}
}

// After a second invalid response, callers get signer.ErrVersionRejected, which makes the
// signer check whether the ring's signing key has changed.
func TestSecondInvalidResponse(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newFaultyVault(t, func(n int, resp map[string]any) {
					if n == batchRequest || n == retryRequest {
						fault(resp)
					}
				})
				first, batch := v.signBatch(t, 2)
				mustVerify(t, request(v.key, "first"), first)
				for i, o := range batch {
					wantErr(t, o.err, signer.ErrVersionRejected)
					if o.sig != nil {
						t.Errorf("caller %d got a signature, want none", i)
					}
				}
				v.wantOneRetry(t)
				closeQueue(t, v.queue)
			})
		})
	}
}

// wantOneRetry checks that the queue reloaded the ring once and sent the batch twice.
func (v *faultyVault) wantOneRetry(t *testing.T) {
	t.Helper()
	if n := v.reloads.Load(); n != 1 {
		t.Errorf("got %d reloads, want 1", n)
	}
	if n := len(v.requests()); n != retryRequest {
		t.Errorf("got %d requests to Vault, want %d", n, retryRequest)
	}
}

// By default, one randomly chosen signature per response is verified. After an invalid
// response, all signatures are verified until a valid response arrives.
func TestVerifiesAllAfterInvalidResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			good = iota
			allBad
			lastBad
		)
		var mode atomic.Int32
		v := newFaultyVault(t, func(_ int, resp map[string]any) {
			last := len(resultsOf(resp)) - 1
			switch mode.Load() {
			case allBad:
				for i := range last + 1 {
					corrupt(resp, i)
				}
			case lastBad:
				corrupt(resp, last)
			}
		})

		mode.Store(allBad)
		first, _ := v.signBatch(t, 0)
		wantErr(t, first.err, signer.ErrVersionRejected)
		if !strings.HasPrefix(first.err.Error(), "invalid response from Vault") {
			t.Errorf("got %v, want an error about an invalid response", first.err)
		}
		if v.queue.Lanes() != 1 {
			t.Error("idle lane was deleted along with its fault count")
		}

		// Now a single bad signature among eight is always caught.
		mode.Store(lastBad)
		for range 3 {
			_, batch := v.signBatch(t, 8)
			for _, o := range batch {
				wantErr(t, o.err, signer.ErrVersionRejected)
			}
		}

		// A valid response resets the fault count.
		mode.Store(good)
		first, batch := v.signBatch(t, 8)
		v.mustVerifyBatch(t, first, batch)
		if n := v.queue.Lanes(); n != 0 {
			t.Errorf("got %d lanes after a valid response, want none", n)
		}
		closeQueue(t, v.queue)
	})
}

// If the signature at one position in a batch is always bad, sampling eventually detects
// it.
func TestSamplingCoversEveryPosition(t *testing.T) {
	for position := range 2 {
		synctest.Test(t, func(t *testing.T) {
			v := newFaultyVault(t, func(_ int, resp map[string]any) {
				if len(resultsOf(resp)) == 2 {
					corrupt(resp, position)
				}
			})
			for range 64 { // the probability of missing it every time is 2^-64
				v.signBatch(t, 2)
			}
			if v.reloads.Load() == 0 {
				t.Errorf("a bad signature at position %d went undetected in 64 batches", position)
			}
			closeQueue(t, v.queue)
		})
	}
}

// If Vault rejects one item of a batch, only that item's caller gets an error.
func TestItemsFailIndependently(t *testing.T) {
	for name, c := range map[string]struct {
		text string // Vault's error message
		want error
	}{
		"below min_encryption_version": {text: "requested version for signing is less than the minimum encryption key version", want: signer.ErrVersionRejected},
		"above the latest version":     {text: "requested version for signing is higher than the latest key version", want: signer.ErrVersionRejected},
		"archived version":             {text: "no such key version", want: signer.ErrVersionRejected},
		"HMAC version too old":         {text: "cannot generate HMAC: version is too old (disallowed by policy)", want: signer.ErrVersionRejected},
		"HMAC version too new":         {text: "cannot generate HMAC: key version does not exist; latest key version is 1", want: signer.ErrVersionRejected},
		"bad input":                    {text: "unable to decode input: illegal base64 data", want: signer.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newFaultyVault(t, func(n int, resp map[string]any) {
					if n == batchRequest {
						r := resultOf(resp, 0)
						delete(r, "signature")
						r["key_version"] = 0
						r["error"] = c.text
					}
				})

				_, batch := v.signBatch(t, 2)
				wantErr(t, batch[0].err, c.want)
				mustVerify(t, request(v.key, "1"), batch[1])
				if v.reloads.Load() != 0 || len(v.requests()) != batchRequest {
					t.Error("a rejected item caused the whole batch to be retried")
				}
				closeQueue(t, v.queue)
			})
		})
	}
}

// Signet cannot verify an HMAC, and Vault reports no key_version for one, so only its prefix
// reveals another version.
func TestOtherKeyVersionIsDiscarded(t *testing.T) {
	setPrefix := func(field string) func(map[string]any) {
		return func(result map[string]any) {
			result[field] = strings.Replace(fmt.Sprint(result[field]), "vault:v1:", "vault:v2:", 1)
		}
	}
	for name, c := range map[string]struct {
		alg  signer.Algorithm
		edit func(result map[string]any)
	}{
		"ES256 key_version": {signer.ES256, func(result map[string]any) { result["key_version"] = 2 }},
		"ES256 prefix":      {signer.ES256, setPrefix("signature")},
		"HS256 prefix":      {signer.HS256, setPrefix("hmac")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSpy()
			s.CreateKey(batchRing, transitparams.Of(c.alg, 0).KeyType)
			s.onResponse = func(_ int, resp map[string]any) error {
				c.edit(resultOf(resp, 0))
				return nil
			}
			q := newQueue(s, nil)
			defer closeQueue(t, q)

			signature, err := q.Sign(t.Context(), request(keyOf(s.Fake, batchRing, 1, c.alg), "x"))

			wantErr(t, err, signer.ErrVersionRejected)
			expect.Equal(t, "signature", signature, nil)
		})
	}
}
