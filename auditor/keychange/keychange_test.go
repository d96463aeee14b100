package keychange_test

import (
	"slices"
	"testing"
	"time"

	"signet/auditor/keychange"
	_ "signet/testutil/testenv"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
)

// minimums holds a key's minimum versions, as reported in a Vault response.
type minimums struct{ encryption, decryption int }

// A change must be compared with the state that preceded it, even if reads and other
// changes overlap with it.
func TestOverlappingRequests(t *testing.T) {
	const enc, dec = "min_encryption_version", "min_decryption_version"
	both1 := minimums{encryption: 1, decryption: 1}
	both2 := minimums{encryption: 2, decryption: 2}
	both3 := minimums{encryption: 3, decryption: 3}
	onlyEnc2 := minimums{encryption: 2, decryption: 1}

	// Times are in milliseconds after noon.
	request := func(action keychange.Action, start, end int, after minimums) *keychange.Request {
		noon := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
		return &keychange.Request{
			Action:      action,
			RequestTime: noon.Add(time.Duration(start) * time.Millisecond),
			Time:        noon.Add(time.Duration(end) * time.Millisecond),
			State:       &transit.KeyData{Ring: lifecycle.Ring{Latest: 1, MinEncryption: after.encryption, MinDecryption: after.decryption}},
		}
	}
	read := func(start, end int, after minimums) *keychange.Request {
		return request(keychange.Read, start, end, after)
	}
	config := func(start, end int, after minimums, set ...string) *keychange.Request {
		r := request(keychange.Configure, start, end, after)
		r.Set = set
		return r
	}

	const twoHours = 2 * 60 * 60 * 1000 // in milliseconds
	for name, c := range map[string]struct {
		log  []*keychange.Request // in response order
		want []keychange.Kind     // expected changes, excluding reads
	}{
		"no overlap": {
			log:  []*keychange.Request{read(0, 1, both1), config(10, 20, both2, enc, dec)},
			want: []keychange.Kind{keychange.BothMinimumsRaised},
		},
		"read shows the result before the change returns": {
			log:  []*keychange.Request{read(0, 1, both1), read(11, 12, both2), config(10, 20, both2, enc, dec)},
			want: []keychange.Kind{keychange.BothMinimumsRaised},
		},
		"read shows a lowered minimum before the change returns": {
			log: []*keychange.Request{
				read(0, 1, both3),
				read(11, 12, minimums{encryption: 3, decryption: 1}),
				config(10, 20, minimums{encryption: 3, decryption: 1}, dec),
			},
			want: []keychange.Kind{keychange.MinimumsLowered},
		},
		"read spans the change": {
			log: []*keychange.Request{
				read(0, 1, both1),
				config(10, 20, onlyEnc2, enc),
				read(9, 21, both1),
				config(30, 40, both2, dec),
			},
			want: []keychange.Kind{keychange.MinEncryptionRaised, keychange.MinDecryptionRaised},
		},
		"two changes overlap": {
			log:  []*keychange.Request{read(0, 1, both1), config(10, 20, onlyEnc2, enc), config(11, 21, both2, dec)},
			want: []keychange.Kind{keychange.MinEncryptionRaised, keychange.MinDecryptionRaised},
		},
		"rotation shows the result before the change returns": {
			log:  []*keychange.Request{read(0, 1, both1), request(keychange.Rotate, 11, 12, both2), config(10, 20, both2, enc, dec)},
			want: []keychange.Kind{keychange.Rotated, keychange.BothMinimumsRaised},
		},
		"prior state unknown": {
			log:  []*keychange.Request{read(11, 12, both2), config(10, 20, both2, enc, dec)},
			want: []keychange.Kind{keychange.MinimumsSet},
		},
		// History discards states that are more than an hour old, but keeps the most recent
		// of them.
		"last read is hours old": {
			log: []*keychange.Request{
				config(0, 1, both1, enc),
				read(10, 11, both2),
				config(twoHours, twoHours+1, minimums{encryption: 3, decryption: 2}, enc),
			},
			want: []keychange.Kind{keychange.MinimumsSet, keychange.MinEncryptionRaised},
		},
		// A new key has min_encryption_version 0.
		"read shows a new key before its creation returns": {
			log: []*keychange.Request{
				read(11, 12, minimums{encryption: 0, decryption: 1}),
				request(keychange.Create, 10, 20, minimums{encryption: 0, decryption: 1}),
			},
			want: []keychange.Kind{keychange.Created},
		},
	} {
		var history keychange.History
		var got []keychange.Kind
		for _, r := range c.log {
			if kind, _ := r.Change(history.Before(r)); kind != keychange.Unchanged {
				got = append(got, kind)
			}
			history.Observe(r)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
