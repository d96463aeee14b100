package vaultcheck_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
	"signet/vaultkeys/vaulttest"
)

func TestRemediesSayWhomTheyStop(t *testing.T) {
	for name, c := range map[string]struct {
		mutate        func(*fixture)
		want, notWant string
	}{
		"edited algorithm": {
			mutate: func(f *fixture) { f.cfg.Spec.Rings[0].Algorithm = signer.ES384 },
			want:   transit.RingInUseRemedy + "; otherwise, set a different key name",
		},
		"deleted MAC key": {
			mutate: func(f *fixture) { f.vault.DeleteKey(macKey) },
			want:   transit.DeletedMACKey + "; `signet vault init",
		},
		"deleted ring": {
			mutate:  func(f *fixture) { f.vault.DeleteKey("es") },
			want:    "creates a missing key",
			notWant: "logs out",
		},
		"imported MAC key": {
			mutate: func(f *fixture) { f.issuer.extra["transit/keys/"+macKey] = map[string]any{"imported_key": true} },
			want:   "logs out all users",
		},
		"excess permission": {
			mutate: func(f *fixture) { f.issuer.capabilities["transit/keys/es/rotate"] = []string{"update"} },
			want:   "a key that this configuration omits",
		},
		"rejected workload": {
			mutate: func(f *fixture) {
				f.cfg.Spec.Issuer = vaultspec.Login{Method: vaultspec.Kubernetes}
				f.issuer.fail["auth/token/lookup-self"] = vaultapi.ErrLoginRejected
			},
			want: "in place of the one that can log in now",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			c.mutate(f)

			findings, _ := f.run(t)

			got := strings.Join(findings, "\n")
			if !strings.Contains(got, c.want) {
				t.Errorf("the findings lack %q:\n%s", c.want, got)
			}
			if c.notWant != "" && strings.Contains(got, c.notWant) {
				t.Errorf("the findings have %q:\n%s", c.notWant, got)
			}
		})
	}
}

func TestRaisedEncryptionMinimumOfMACKeyIsANote(t *testing.T) {
	for name, c := range map[string]struct {
		key       string
		minimums  vaulttest.Minimums
		wantLower int // the value that the note advises, or zero for no note
	}{
		"only rotated":               {key: macKey, minimums: vaulttest.Minimums{MinDec: 1}},
		"set to the first version":   {key: macKey, minimums: vaulttest.Minimums{MinDec: 1, MinEnc: 1}},
		"logout of all users":        {key: macKey, minimums: vaulttest.Minimums{MinDec: 3, MinEnc: 3}},
		"raised alone":               {key: macKey, minimums: vaulttest.Minimums{MinDec: 1, MinEnc: 3}, wantLower: 1},
		"raised after a logout":      {key: macKey, minimums: vaulttest.Minimums{MinDec: 2, MinEnc: 3}, wantLower: 2},
		"ring's version deactivated": {key: "hs", minimums: vaulttest.Minimums{MinDec: 1, MinEnc: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.vault.Rotate(c.key)
			f.vault.Rotate(c.key)
			f.vault.SetMinimums(c.key, c.minimums)

			report, err := vaultcheck.Run(t.Context(), f.cfg)
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "findings", report.Findings, nil)
			expect.Equal(t, "number of notes", len(report.Notes), min(c.wantLower, 1))
			command := fmt.Sprintf("`vault write transit/keys/%s/config min_encryption_version=%d`", macKey, c.wantLower)
			if c.wantLower > 0 && !strings.Contains(fmt.Sprint(report.Notes), command) {
				t.Errorf("got notes %q, want %s", report.Notes, command)
			}
		})
	}
}
