package vaultlog_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestHashProof(t *testing.T) {
	lookalike := vaultlogtest.Item{Input: "hmac-sha256:" + strings.Repeat("0", 64), Error: "not base64"}
	a, b := vaultlogtest.Item{Input: "YQ=="}, vaultlogtest.Item{Input: "Yg=="}
	type items = []vaultlogtest.Item

	for name, c := range map[string]struct {
		batch   vaultlogtest.Batch
		wrapped bool
		hashed  bool
	}{
		"signature":                 {batch: vaultlogtest.Batch{Items: items{a}}, hashed: true},
		"two HMACs":                 {batch: vaultlogtest.Batch{Verb: "hmac", Items: items{a, b}}, hashed: true},
		"derivation":                {batch: vaultlogtest.Batch{Verb: "hmac", Items: items{a}, Single: true}, hashed: true},
		"lookalike and a signature": {batch: vaultlogtest.Batch{Items: items{lookalike, a}}},
		"lookalike and an HMAC":     {batch: vaultlogtest.Batch{Verb: "hmac", Items: items{lookalike, a}}},
		"failed HMACs":              {batch: vaultlogtest.Batch{Verb: "hmac", Items: items{lookalike, lookalike}}},
		"no response":               {batch: vaultlogtest.Batch{Items: items{lookalike}, ResponseLost: true}},
		"wrapped response":          {wrapped: true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := vaultlogtest.Config{Unhashed: []string{"key_version"}} // which says nothing about the inputs
			if !c.hashed {
				cfg.Unhashed = unhashedKeys
			}
			var text bytes.Buffer
			var err error
			c.batch.Time, c.batch.Key, c.batch.Version = noon, "key", 1
			if log := vaultlogtest.New(&text, cfg); c.wrapped {
				err = log.Request(vaultlogtest.Request{Time: noon, Path: "transit/sign/key", Data: json.RawMessage(`{"input":"` + lookalike.Input + `"}`)})
			} else {
				err = log.Write(c.batch)
			}
			if err != nil {
				t.Fatal(err)
			}
			var proof vaultlog.HashProof
			source := logscan.Source{Paths: []string{testutil.TempFile(t, "audit.log", text.Bytes())}}
			if _, err := vaultlog.Scan(t.Context(), source, vaultlog.Filter{}, func(e *vaultlog.Entry) error { proof.Add(e); return nil }); err != nil {
				t.Fatal(err)
			}
			check(t, "Found", proof.Found, c.hashed)
		})
	}
}

// Vault may be able to hash values for only one of the devices.
func TestRequestWithoutResponseKeepsEveryCopy(t *testing.T) {
	var text bytes.Buffer
	for _, unhashed := range [][]string{nil, unhashedKeys} {
		err := vaultlogtest.New(&text, vaultlogtest.Config{Unhashed: unhashed}).Write(vaultlogtest.Batch{
			Time: noon, Key: "key", Items: []vaultlogtest.Item{{Input: "YQ=="}}, ResponseLost: true,
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	all, _ := scanText(t, text.Bytes(), vaultlog.Filter{})
	if len(all) != 2 {
		t.Fatalf("got %d entries, want 2", len(all))
	}
	expect.Equal(t, "entries[0].Duplicate", all[0].Duplicate, false)
	expect.Equal(t, "entries[1].Duplicate", all[1].Duplicate, true)
	if all[0].items[0].input == all[1].items[0].input {
		t.Errorf("the duplicate has the same input %q, want the other device's", all[0].items[0].input)
	}
}
