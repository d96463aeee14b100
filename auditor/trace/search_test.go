package trace_test

import (
	"crypto"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/trace"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/internal/deployment"
	"signet/testutil/expect"
)

func TestRequesterWithoutRecords(t *testing.T) {
	for name, test := range map[string]struct {
		deployment deployment.Name
		policies   []string // one request for each
		missing    string
	}{
		"Signet":                     {deployment: "signet", policies: []string{"signet-issuer"}},
		"root":                       {deployment: "signet", policies: []string{"root"}, missing: "signet-issuer"},
		"root and Signet":            {deployment: "signet", policies: []string{"root", "signet-issuer"}},
		"another deployment":         {deployment: "staff", policies: []string{"signet-issuer"}, missing: "staff-issuer"},
		"no configuration":           {policies: []string{"staff-issuer"}},
		"root, and no configuration": {policies: []string{"root"}, missing: "signet-issuer (or NAME-issuer)"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, true)
			f.deployment = test.deployment
			token := newToken("ES256", "jti-1", "")
			for _, policy := range test.policies {
				b := batchWith(vaultInput(t, token, crypto.SHA256), "jti-1")
				b.Requester.Policies = []string{policy}
				f.sign(noon, b)
			}
			want := trace.Inconclusive
			if test.missing != "" {
				want = trace.Unrecorded
			}
			for _, subject := range []string{token, "jti-1"} {
				if r := f.mustRun(subject); r.Verdict != want || r.MissingPolicy != test.missing {
					t.Errorf("got %s and the policy %q, want %s and %q", r.Verdict, r.MissingPolicy, want, test.missing)
				}
			}
		})
	}
}

func TestOtherSignerLeadsToIncident(t *testing.T) {
	for policy, incident := range map[string]bool{"root": true, "signet-issuer": false} {
		t.Run(policy, func(t *testing.T) {
			f := newFixture(t, true)
			token := newToken("ES256", "jti-1", "")
			b := batchWith(vaultInput(t, token, crypto.SHA256), "jti-1")
			b.Requester.Policies = []string{policy}
			f.sign(noon, b)
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "another"})

			notes := fmt.Sprint(f.mustRun(token).Notes)

			t.Log(notes)
			expect.Equal(t, "links the procedure", strings.Contains(notes, "incidents/vault-credentials.md"), incident)
			expect.Equal(t, "asks for records", strings.Contains(notes, "provide the records"), !incident)
		})
	}
}

// Anyone who can write to the records can add one for another signer's token.
func TestRecordOfOtherSignerIsNotCalledMissing(t *testing.T) {
	f := newFixture(t, true)
	token := newToken("ES256", "jti-1", "")
	in := vaultInput(t, token, crypto.SHA256)
	b := batchWith(in, "jti-1")
	b.Requester.Policies = []string{"root"}
	f.sign(noon, b)
	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: in})

	r := f.mustRun(token)

	expect.Equal(t, "verdict", r.Verdict, trace.Unrecorded)
	if notes := fmt.Sprint(r.Notes); strings.Contains(notes, "has no issuance record") {
		t.Errorf("the notes deny that the token has a record: %s", notes)
	}
}

func TestLogOfAnotherDevice(t *testing.T) {
	hmac, otherTeam := otherBatch(), otherBatch()
	hmac.Verb = "hmac"
	otherTeam.Requester, otherTeam.Params = rootIdentity, map[string]string{"marshaling_algorithm": "asn1"}
	type batches = []vaultlogtest.Batch

	for name, test := range map[string]struct {
		other, own batches       // by device
		want       trace.Verdict // empty if the log cannot be searched
	}{
		"signatures":                          {other: batches{batchWith("eA==", "jti-1")}},
		"HMACs":                               {other: batches{hmac}},
		"both devices":                        {other: batches{batchWith("eA==", "jti-1")}, own: batches{batchWith("eA==", "jti-1")}, want: trace.Inconclusive},
		"both devices lack the token":         {other: batches{otherBatch()}, own: batches{otherBatch()}, want: trace.NotFound},
		"the right device has only HMACs":     {own: batches{hmac}, want: trace.NotFound},
		"another team sends other parameters": {own: batches{otherTeam}, want: trace.NotFound},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, false)
			other := &fixture{t: t, log: vaultlogtest.New(&f.logText, vaultlogtest.Config{Hash: func(value string) string {
				return fmt.Sprintf("hmac-sha256:%x", sha256.Sum256([]byte(value)))
			}})}
			for _, b := range test.other {
				other.sign(noon, b)
			}
			for _, b := range test.own {
				f.sign(noon.Add(time.Microsecond), b)
			}

			r, err := f.run("jti-1", f)
			if test.want == "" {
				if err == nil || !strings.Contains(err.Error(), "set --audit-device") {
					t.Errorf("got %+v and error %v, want advice to name the device", r, err)
				}
			} else if err != nil || r.Verdict != test.want {
				t.Errorf("got %+v and error %v, want %s", r, err, test.want)
			}
		})
	}
}
