package trace_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/trace"
	"signet/auditor/vaultlog"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/internal/deployment"
	"signet/testutil"
	"signet/testutil/expect"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// newToken returns a compact JWS that was issued at noon and has an invalid signature.
func newToken(alg, jti, sid string) string {
	header := fmt.Sprintf(`{"alg":%q,"kid":"k1","typ":"at+jwt"}`, alg)
	claims := fmt.Sprintf(`{"jti":%q,"sid":%q,"iat":%d,"exp":%d}`, jti, sid, noon.Unix(), noon.Add(time.Hour).Unix())
	return encodeJWS(header, claims)
}

func encodeJWS(header, claims string) string {
	encode := func(part string) string { return base64.RawURLEncoding.EncodeToString([]byte(part)) }
	return encode(header) + "." + encode(claims) + "." + encode("sig")
}

// vaultInput returns what Signet sends to Vault for the given token: the signing input (RFC
// 7515 section 5.1) or, if hash is nonzero, the digest of that input.
func vaultInput(tb testing.TB, jwt string, hash crypto.Hash) string {
	tb.Helper()
	sent := []byte(jwt[:strings.LastIndexByte(jwt, '.')])
	if hash != 0 {
		h := hash.New()
		h.Write(sent)
		sent = h.Sum(nil)
	}
	return base64.StdEncoding.EncodeToString(sent)
}

// unhashedKeys lists the request parameters that appear in plain text in an unhashed log.
var unhashedKeys = []string{"input", "reference", "key_version"}

// A fixture holds Vault's audit log and the issuance records of replica signet-1.
type fixture struct {
	t       *testing.T
	cfg     vaultlogtest.Config
	log     *vaultlogtest.Log
	logText bytes.Buffer // the output of log

	records  []audit.Record
	reencode []string // pairs of old and new text in the newer half of the records
	seq      uint64   // sequence number of the last record; reset it to start a new chain
	// hasOtherReplica adds a replica whose older records are missing.
	hasOtherReplica bool
	deployment      deployment.Name // empty if the trace does not know the deployment name
	keys            trace.KeySource
}

// newFixture returns a fixture with empty logs. Unless unhashed is true, the audit log
// contains only hashes of inputs and references.
func newFixture(t *testing.T, unhashed bool) *fixture {
	f := &fixture{t: t}
	if unhashed {
		f.cfg.Unhashed = unhashedKeys
	}
	f.log = vaultlogtest.New(&f.logText, f.cfg)
	return f
}

// sign logs a signing request. The key defaults to signet-es256 version 3.
func (f *fixture) sign(at time.Time, b vaultlogtest.Batch) {
	f.t.Helper()
	b.Time = at
	if b.Key == "" {
		b.Key, b.Version = "signet-es256", 3
	}
	if err := f.log.Write(b); err != nil {
		f.t.Fatal(err)
	}
}

// addBatch adds an intent record for each token, followed by the record of the batch's
// outcome.
func (f *fixture) addBatch(at time.Time, outcome audit.Outcome, tokens ...audit.Record) {
	batch := f.seq + 1 // sequence number of the batch's first record
	for _, r := range tokens {
		r.Event, r.Batch, r.Ring, r.KeyVersion = audit.EventToken, batch, "signet-es256", 3
		f.addRecord(at, r)
	}
	f.addRecord(at.Add(time.Millisecond), audit.Record{Event: audit.EventBatch, Batch: batch, Items: len(tokens), Outcome: outcome, RequestID: "vault-request"})
}

func (f *fixture) addRecord(at time.Time, r audit.Record) {
	f.seq++
	r.V, r.Seq, r.Time, r.Replica = audit.Version, f.seq, at, "signet-1"
	f.records = append(f.records, r)
}

// All implements [vaultlog.Hasher].
func (f *fixture) All(_ context.Context, values []string) ([]string, error) {
	var all []string
	for _, v := range values {
		all = append(all, f.log.Hash(v))
	}
	return all, nil
}

// run traces text, which is a token or a jti. It splits the records across two files and
// gzips the older file, as log rotation would. If hasher is nil, every request for hashes
// fails.
func (f *fixture) run(text string, hasher vaultlog.Hasher) (*trace.Report, error) {
	f.t.Helper()
	subject, err := trace.Parse(text)
	if err != nil {
		f.t.Fatal(err)
	}
	for i := 1; i < len(f.records); i++ {
		if f.records[i].Seq > 1 { // the first record of a chain has no predecessor
			f.records[i].Prev = audit.Hash(sha256.Sum256(f.records[i-1].Append(nil))).String()
		}
	}
	if hasher == nil {
		hasher = failingHasher{errors.New("no Vault configured")}
	}
	cfg := trace.Config{Log: logscan.Source{Paths: []string{testutil.TempFile(f.t, "audit.log", f.logText.Bytes())}}, Hasher: hasher}
	cfg.Filter.Name, cfg.Keys = f.deployment, f.keys

	if half := len(f.records) / 2; len(f.records) > 0 {
		cfg.Records.Paths = []string{
			testutil.TempFile(f.t, "records.1.gz", logscantest.Gzip(encodeRecords(f.records[:half]))),
			testutil.TempFile(f.t, "records", []byte(strings.NewReplacer(f.reencode...).Replace(string(encodeRecords(f.records[half:]))))),
		}
	}

	if f.hasOtherReplica {
		const seq = 3131 // greater than 1, which implies that older records exist
		r := audit.Record{V: audit.Version, Seq: seq, Time: noon.Add(time.Minute), Replica: "signet-9", Event: audit.EventKeys, Prev: audit.Hash{1}.String()}
		cfg.Records.Paths = append(cfg.Records.Paths, testutil.TempFile(f.t, "other-replica", encodeRecords([]audit.Record{r})))
	}
	return trace.Run(f.t.Context(), cfg, subject)
}

func (f *fixture) mustRun(text string) *trace.Report {
	f.t.Helper()
	r, err := f.run(text, f)
	if err != nil {
		f.t.Fatal(err)
	}
	return r
}

func encodeRecords(records []audit.Record) (b []byte) {
	for i := range records {
		b = append(records[i].Append(b), '\n')
	}
	return b
}

// batchWith returns a three-item batch whose second item has the given input and jti. Tests
// that trace a jti rather than a token can pass any base64 string as the input.
func batchWith(itemInput, jti string) vaultlogtest.Batch {
	return vaultlogtest.Batch{Items: []vaultlogtest.Item{
		{Input: "YQ==", Reference: "other-1"}, {Input: itemInput, Reference: jti}, {Input: "Yg==", Reference: "other-2"},
	}}
}

func otherBatch() vaultlogtest.Batch {
	return vaultlogtest.Batch{Items: []vaultlogtest.Item{{Input: "YQ==", Reference: "other"}}}
}

func wantNote(t *testing.T, r *trace.Report, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(r.Notes), part) {
		t.Errorf("no note contains %q: %q", part, r.Notes)
	}
}

// Run must find the token for every algorithm, whether or not the log is hashed.
func TestByToken(t *testing.T) {
	for _, c := range []struct {
		alg  string
		hash crypto.Hash // zero if Vault receives the raw signing input
		verb string
	}{
		{"ES256", crypto.SHA256, "sign"},
		{"ES384", crypto.SHA384, "sign"},
		{"ES512", crypto.SHA512, "sign"},
		{"RS256", crypto.SHA256, "sign"},
		{"RS384", crypto.SHA384, "sign"},
		{"RS512", crypto.SHA512, "sign"},
		{"PS256", crypto.SHA256, "sign"},
		{"PS384", crypto.SHA384, "sign"},
		{"PS512", crypto.SHA512, "sign"},
		{"EdDSA", 0, "sign"},
		{"HS256", 0, "hmac"},
	} {
		for _, unhashed := range []bool{true, false} {
			t.Run(fmt.Sprint(c.alg, " unhashed ", unhashed), func(t *testing.T) {
				f := newFixture(t, unhashed)
				text := newToken(c.alg, "jti-1", "")
				b := batchWith(vaultInput(t, text, c.hash), "jti-1")
				b.Verb, b.ID = c.verb, "request-1"
				f.sign(noon.Add(-time.Hour), otherBatch())
				f.sign(noon, b)

				r := f.mustRun(text)
				if !r.Found || len(r.Signatures) != 1 {
					t.Fatalf("got %+v, want one signature", r)
				}

				got := r.Signatures[0]
				if got.EntityID == "" {
					t.Error("EntityID is empty")
				}

				// Copy the entity ID, port and file name from got, because their values do
				// not matter.
				want := trace.Signature{
					Time: noon.Add(time.Millisecond), RequestID: "request-1", Path: "transit/" + c.verb + "/signet-es256", Key: "signet-es256", KeyVersion: 3,
					Result: trace.ResultSigned, Item: 2, Items: 3, FoundBy: trace.ByBoth,
					Role: "the issuer (signet-issuer)", Accessor: f.log.Hash("accessor"), EntityID: got.EntityID, DisplayName: "approle",
					Policies: []string{"signet-issuer"}, RemoteAddr: "127.0.0.1", RemotePort: got.RemotePort,
					Location: logscan.Location{File: got.File, Line: 4}, // response to the second request
				}

				if c.verb == "hmac" {
					want.KeyVersion = 0 // HMAC responses omit the key version
				}
				if diff := cmp.Diff(got, want, cmp.AllowUnexported(want)); diff != "" {
					t.Errorf("signature (-got +want):\n%s", diff)
				}
				expect.Equal(t, "time zone", got.Time.Location().String(), "UTC")
				if r.Log.Hashed == unhashed && c.verb == "sign" {
					t.Errorf("Hashed = %v, want %v", r.Log.Hashed, !unhashed)
				}
			})
		}
	}
}

// rootIdentity is how Vault's root token appears in the audit log.
var rootIdentity = vaultlogtest.Identity{Role: vaultlogtest.NoRole, DisplayName: "root", Policies: []string{"root"}, Address: "10.0.0.9"}

// A token must be found even if Vault signed the raw signing input instead of its digest.
func TestRawInputSigned(t *testing.T) {
	for _, alg := range []string{"ES256", "ES384", "ES512", "RS256", "PS512"} {
		for _, unhashed := range []bool{true, false} {
			t.Run(fmt.Sprint(alg, " unhashed ", unhashed), func(t *testing.T) {
				f := newFixture(t, unhashed)
				text := newToken(alg, "jti-1", "")
				f.sign(noon.Add(-time.Hour), otherBatch())
				f.sign(noon, vaultlogtest.Batch{ID: "by-hand", Single: true, Items: []vaultlogtest.Item{{Input: vaultInput(t, text, 0)}}, Requester: rootIdentity})
				r := f.mustRun(text)
				expect.Equal(t, "Verdict", r.Verdict, trace.Unrecorded)
				if len(r.Signatures) != 1 {
					t.Fatalf("got %d signatures, want 1", len(r.Signatures))
				}
				expect.Equal(t, "Signatures[0].RequestID", r.Signatures[0].RequestID, "by-hand")
				expect.Equal(t, "Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByInput)
			})
		}
	}
}

// Signet sends the jti to Vault as the item's reference, so a signature can be found by its
// jti. If the jti has a record, the signature is also found by the recorded input.
func TestByJTI(t *testing.T) {
	for _, unhashed := range []bool{true, false} {
		t.Run(fmt.Sprint("unhashed ", unhashed), func(t *testing.T) {
			f := newFixture(t, unhashed)
			f.sign(noon, batchWith("aW4=", "jti-1"))
			r := f.mustRun("jti-1")
			expect.Equal(t, "without records: Found", r.Found, true)
			if len(r.Signatures) != 1 {
				t.Fatalf("got %d signatures, want 1", len(r.Signatures))
			}
			expect.Equal(t, "without records: Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByReference)

			f.addBatch(noon, audit.OutcomeIssued,
				audit.Record{JTI: "other", Input: "YQ=="},
				audit.Record{JTI: "jti-1", Input: "aW4=", ClientID: "shop", Subject: "alice", Grant: "client_credentials"})
			r = f.mustRun("jti-1")
			expect.Equal(t, "with records: Found", r.Found, true)
			if len(r.Signatures) != 1 {
				t.Fatalf("got %d signatures, want 1", len(r.Signatures))
			}
			expect.Equal(t, "with records: Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByBoth)
			if len(r.Records) != 1 {
				t.Fatalf("got %d records, want 1", len(r.Records))
			}
			record := r.Records[0]
			expect.Equal(t, "record.ClientID", record.ClientID, "shop")
			expect.Equal(t, "record.BatchOutcome", record.BatchOutcome, audit.OutcomeIssued)
			expect.Equal(t, "record.BatchRequestID", record.BatchRequestID, "vault-request")
			if record.Line == 0 {
				t.Error("record.Line is zero")
			}
			if record.Input != "" { // the input can be the whole token minus its signature
				t.Errorf("report leaks the input %s", record.Input)
			}
		})
	}
}

// Signet retried because the first response was lost, so there are two intent records. The
// audit log has three signing requests, and the first has no response. The report must
// account for all three.
func TestRetries(t *testing.T) {
	f := newFixture(t, true)
	text := newToken("ES256", "jti-1", "")
	in := vaultInput(t, text, crypto.SHA256)
	lostBatch := batchWith(in, "jti-1")
	lostBatch.ResponseLost, lostBatch.ID = true, "lost"
	f.sign(noon, lostBatch)
	for range 2 {
		f.sign(noon.Add(time.Second), batchWith(in, "jti-1"))
	}
	f.addBatch(noon, audit.OutcomeUnknown, audit.Record{JTI: "jti-1", Input: in})
	f.addBatch(noon.Add(time.Second), audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: in})

	r := f.mustRun(text)
	expect.Equal(t, "Found", r.Found, true)
	if len(r.Signatures) != 3 {
		t.Fatalf("got %d signatures, want 3", len(r.Signatures))
	}
	if len(r.Records) != 2 {
		t.Fatalf("got %d records, want 2", len(r.Records))
	}
	expect.Equal(t, "Signatures[0].Result", r.Signatures[0].Result, trace.ResultNoResponse)
	if r.Records[0].BatchOutcome != audit.OutcomeUnknown || r.Records[1].BatchOutcome != audit.OutcomeIssued {
		t.Errorf("got %+v, want outcomes unknown and issued", r.Records)
	}
	wantNote(t, r, "signed 2 times")
	wantNote(t, r, "lost has no response")
}

// Two processes write their records to standard output, one after the other, and each has a
// batch numbered 2. The first process crashes before it records the outcome of its batch.
// That batch must not be given the outcome that the second process records.
func TestOutcomeFromLaterProcessIsIgnored(t *testing.T) {
	f := newFixture(t, true)
	f.addRecord(noon, audit.Record{Event: audit.EventStart})
	f.addRecord(noon, audit.Record{Event: audit.EventToken, Batch: 2, JTI: "jti-1", Input: "aW4="})
	f.seq = 0
	f.addRecord(noon.Add(time.Second), audit.Record{Event: audit.EventStart})
	f.addBatch(noon.Add(time.Second), audit.OutcomeIssued, audit.Record{JTI: "other", Input: "YQ=="})
	f.sign(noon, otherBatch())

	r := f.mustRun("jti-1")
	if len(r.Records) != 1 || r.Records[0].BatchOutcome != "" {
		t.Errorf("got %+v, want one record without an outcome", r.Records)
	}
}

// An extra signature that has no record must be flagged rather than attributed to a retry.
func TestMoreSignaturesThanRecords(t *testing.T) {
	f := newFixture(t, true)
	text := newToken("ES256", "jti-1", "")
	in := vaultInput(t, text, crypto.SHA256)
	for range 2 {
		f.sign(noon, batchWith(in, "jti-1"))
	}
	wantNote(t, f.mustRun(text), "provide the issuance records to find out")

	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "other", Input: "YQ=="})
	wantNote(t, f.mustRun(text), "signed 2 times, but the records account for 0")

	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: in})
	wantNote(t, f.mustRun(text), "signed 2 times, but the records account for 1")
	wantNote(t, f.mustRun("jti-1"), "signed 2 times, but the records account for 1")
}

// wantEvents traces jti-1 and checks that the verdict is Signed. It also checks that the
// report lists events if want is true, and no events otherwise.
func wantEvents(t *testing.T, f *fixture, want bool) {
	t.Helper()
	r := f.mustRun("jti-1")
	if r.Verdict != trace.Signed {
		t.Errorf("got verdict %s, want signed", r.Verdict)
	}
	if (len(r.Events) > 0) != want {
		t.Errorf("got events %+v, want events = %t", r.Events, want)
	}
}

// The token was issued to the client "shop" for the user "alice". A bulk revocation selects
// tokens by subject, by client or by both.
func TestBulkRevocation(t *testing.T) {
	before, after := noon.Add(-time.Minute), noon.Add(time.Minute)
	for name, c := range map[string]struct {
		at      time.Time
		event   audit.Record // Subject and Owner select the tokens
		revokes bool         // whether the event revokes the traced token
	}{
		"same subject":                          {after, audit.Record{Event: audit.EventRevoked, Subject: "alice"}, true},
		"same client":                           {after, audit.Record{Event: audit.EventRevoked, Owner: "shop"}, true},
		"same subject and client, from the CLI": {after, audit.Record{Event: audit.EventCommand, Subject: "alice", Owner: "shop"}, true},
		"revoked before issuance":               {before, audit.Record{Event: audit.EventRevoked, Subject: "alice"}, false},
		"different subject":                     {after, audit.Record{Event: audit.EventRevoked, Subject: "bob"}, false},
		"same subject, different client":        {after, audit.Record{Event: audit.EventRevoked, Subject: "alice", Owner: "desk"}, false},
		"different jti":                         {after, audit.Record{Event: audit.EventRevoked, Subject: "alice", JTI: "jti-2"}, false},
		"unrelated command":                     {after, audit.Record{Event: audit.EventCommand, Ring: "es"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, true)
			f.sign(noon, batchWith("aW4=", "jti-1"))
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: "aW4=", Subject: "alice", ClientID: "shop"})
			f.addRecord(c.at, c.event)
			wantEvents(t, f, c.revokes)
		})
	}
}

// The token was signed with version 3 of signet-es256, whose kid is k1. Revoking a version
// with --version also revokes all earlier versions.
func TestKeyRevoked(t *testing.T) {
	before, after := noon.Add(-time.Minute), noon.Add(time.Minute)

	for name, c := range map[string]struct {
		at      time.Time
		flags   string
		revokes bool
	}{
		"same version":                      {after, "--ring=signet-es256 --version=3 --yes=true", true},
		"same version, no ring":             {after, "--version=3", true},
		"later version":                     {after, "--ring=signet-es256 --version=4", true},
		"earlier version":                   {after, "--ring=signet-es256 --version=2", false},
		"different ring":                    {after, "--ring=signet-hs256 --version=3", false},
		"same kid":                          {after, "--kid=k1", true},
		"first of two kids":                 {after, "--kid=k1 --kid=k2", true},
		"different kid":                     {after, "--kid=k2", false},
		"all versions":                      {after, "--all=true", true},
		"all versions of the same ring":     {after, "--ring=signet-es256 --all=true", true},
		"all versions of a different ring":  {after, "--ring=signet-hs256 --all=true", false},
		"all versions up to an earlier one": {after, "--ring=signet-es256 --all=true --version=2", false},
		"all versions, before issuance":     {before, "--all=true", false},
		"no flags":                          {after, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, true)
			f.sign(noon, batchWith("aW4=", "jti-1"))
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: "aW4=", KID: "k1"})
			f.addRecord(c.at, audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, Flags: strings.Fields(c.flags)})
			wantEvents(t, f, c.revokes)
		})
	}
}

func TestKeyRevokedByRecordedKID(t *testing.T) {
	for name, c := range map[string]struct {
		delay       time.Duration
		flags, kids string
		revokes     bool
	}{
		"older than the named key":  {time.Minute, "--kid=k2", "k1 k2", true},
		"newer, with --rotate":      {time.Minute, "--version=2 --rotate=true", "k0 k1", true},
		"its ring was skipped":      {time.Minute, "--all=true", "k9", false},
		"signed just after the end": {-time.Second, "--all=true", "k1", true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, true)
			f.sign(noon, batchWith("aW4=", "jti-1"))
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: "aW4=", KID: "k1"})
			f.addRecord(noon.Add(c.delay), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, Flags: strings.Fields(c.flags), RevokedKIDs: strings.Fields(c.kids)})
			wantEvents(t, f, c.revokes)
		})
	}
}

// Version 3 is revoked while the token is being signed, and the token is issued with
// version 4 instead. The revocation does not affect the issued token, so the report must
// not list it.
func TestKeyRevokedWhileSigning(t *testing.T) {
	const oldInput, newInput = "b2xk", "aW4=" // the inputs differ because the header contains the kid
	f := newFixture(t, true)
	f.addBatch(noon, audit.OutcomeDiscarded, audit.Record{JTI: "jti-1", Input: oldInput})
	f.addRecord(noon.Add(time.Second), audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, Flags: []string{"--version=3"}})
	secondIntent := len(f.records)
	f.addBatch(noon.Add(2*time.Second), audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: newInput})
	f.records[secondIntent].KeyVersion = 4 // addBatch always uses version 3
	f.sign(noon.Add(2*time.Second), batchWith(newInput, "jti-1"))

	r := f.mustRun("jti-1")
	if len(r.Records) != 2 {
		t.Errorf("got %d records, want 2", len(r.Records))
	}
	if len(r.Events) != 0 {
		t.Errorf("got events %+v, want none", r.Events)
	}
}

// If a forged token copies the jti of a genuine token, the report must not attribute the
// genuine token's signature or record to the forgery.
func TestForgedToken(t *testing.T) {
	for _, unhashed := range []bool{true, false} {
		t.Run(fmt.Sprint("unhashed ", unhashed), func(t *testing.T) {
			f := newFixture(t, unhashed)
			genuine, forged := newToken("ES256", "jti-1", ""), newToken("ES256", "jti-1", "admin")
			in := vaultInput(t, genuine, crypto.SHA256)
			f.sign(noon, batchWith(in, "jti-1"))

			r := f.mustRun(forged)
			expect.Equal(t, "forged, without records: Found", r.Found, false)
			expect.Equal(t, "forged, without records: Verdict", r.Verdict, trace.AnotherToken)
			if len(r.Signatures) != 1 {
				t.Fatalf("got %d signatures, want 1", len(r.Signatures))
			}
			expect.Equal(t, "forged, without records: Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByReference)

			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: in})
			r = f.mustRun(genuine)
			if !r.Found {
				t.Fatal("the genuine token was not found")
			}
			expect.Equal(t, "genuine: Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByBoth)
			if len(r.Notes) != 0 {
				t.Errorf("got %d notes, want 0: %+v", len(r.Notes), r.Notes)
			}
			r = f.mustRun(forged)
			expect.Equal(t, "forged: Found", r.Found, false)
			if len(r.Signatures) != 1 {
				t.Fatalf("got %d signatures, want 1", len(r.Signatures))
			}
			expect.Equal(t, "forged: Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByReference)
			expect.Equal(t, "forged: number of records", len(r.Records), 1)
			wantNote(t, r, "not what Vault signed")
			wantNote(t, r, "have a different signing input")
		})
	}
}

// An item that Vault rejected is listed in the report, but is not treated as signed.
func TestRejectedItemIsNotSigned(t *testing.T) {
	f := newFixture(t, true)
	text := newToken("ES256", "jti-1", "")
	b := batchWith(vaultInput(t, text, crypto.SHA256), "jti-1")
	b.Items[1].Error = "rejected"
	f.sign(noon, b)
	r := f.mustRun(text)
	expect.Equal(t, "Found", r.Found, false)
	if len(r.Signatures) != 1 {
		t.Fatalf("got %d signatures, want 1", len(r.Signatures))
	}
	expect.Equal(t, "Signatures[0].Result", r.Signatures[0].Result, trace.ResultRejected)
}

// The token's record names Signet's key, but Vault signed the token with a different key.
func TestSignedWithUnrecordedKey(t *testing.T) {
	f := newFixture(t, true)
	text := newToken("ES256", "jti-1", "")
	in := vaultInput(t, text, crypto.SHA256)
	b := batchWith(in, "jti-1")
	b.Key, b.Version, b.Hash = "rogue", 1, "sha2-256"
	f.sign(noon, b)
	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: in})
	r := f.mustRun(text)
	if !r.Found {
		t.Fatal("the token was not found")
	}
	expect.Equal(t, "Signatures[0].Key", r.Signatures[0].Key, "rogue")
	expect.Equal(t, "Signatures[0].Path", r.Signatures[0].Path, "transit/sign/rogue/sha2-256")
	wantNote(t, r, "which does not appear in any record of this token")
}

// The session has four tokens, and the test traces the third. The signature of the second
// token is missing from the audit log.
func TestLineage(t *testing.T) {
	// A token's generation is the number of refreshes since login.
	const tracedGeneration, unsignedGeneration = 2, 1
	f := newFixture(t, false)
	text := newToken("ES256", "jti-2", "sid-1")
	for generation := range 4 {
		at := noon.Add(time.Duration(generation) * time.Minute)
		jti, in, grant := fmt.Sprint("jti-", generation), fmt.Sprintf("aW4%d", generation), "refresh_token"
		if generation == tracedGeneration {
			in = vaultInput(t, text, crypto.SHA256)
		}
		if generation == 0 {
			grant = "issue"
		}
		f.addBatch(at, audit.OutcomeIssued,
			audit.Record{JTI: jti, SID: "sid-1", Generation: uint32(generation), Grant: grant, Input: in},
			audit.Record{JTI: "x" + jti, SID: "sid-2", Input: "eA=="})
		if generation != unsignedGeneration {
			f.sign(at, batchWith(in, jti))
		}
	}
	// Add two events for this session, and a third event that must be ignored because it
	// belongs to another session.
	f.addRecord(noon.Add(time.Hour), audit.Record{Event: audit.EventRefresh, SID: "sid-1", Kind: "reuse", ClientID: "shop"})
	f.addRecord(noon.Add(2*time.Hour), audit.Record{Event: audit.EventRevoked, JTI: "jti-2", ClientID: "shop"})
	f.addRecord(noon.Add(2*time.Hour), audit.Record{Event: audit.EventRefresh, SID: "sid-2", Kind: "reuse"})

	for name, subject := range map[string]string{"token": text, "jti": "jti-2"} {
		t.Run(name, func(t *testing.T) {
			r := f.mustRun(subject)
			expect.Equal(t, "Found", r.Found, true)
			if len(r.Lineage) != 4 {
				t.Fatalf("got %d session tokens, want 4", len(r.Lineage))
			}
			if len(r.Records) != 1 {
				t.Fatalf("got %d records, want 1", len(r.Records))
			}
			expect.Equal(t, "Records[0].JTI", r.Records[0].JTI, "jti-2")
			for generation, step := range r.Lineage {
				wantSignatures := 1
				if generation == unsignedGeneration {
					wantSignatures = 0
				}
				expect.Equal(t, step.JTI+": JTI", step.JTI, fmt.Sprint("jti-", generation))
				expect.Equal(t, step.JTI+": number of signatures", len(step.Signatures), wantSignatures)
				expect.Equal(t, step.JTI+": BatchOutcome", step.BatchOutcome, audit.OutcomeIssued)
			}
			if r.Lineage[0].Grant != "issue" {
				t.Errorf("session starts with grant %s, want issue", r.Lineage[0].Grant)
			}
			if len(r.Events) != 2 {
				t.Fatalf("got %d events, want 2", len(r.Events))
			}
			expect.Equal(t, "Events[0].Kind", r.Events[0].Kind, "reuse")
			expect.Equal(t, "Events[1].Event", r.Events[1].Event, audit.EventRevoked)
		})
	}

	const loginRecords = 3 // two intent records and an outcome
	f.records = f.records[loginRecords:]
	wantNote(t, f.mustRun(text), "do not go back to the login that started this session")
}

// The notes must state whether the audit log covers noon, when the token was issued.
func TestCoverage(t *testing.T) {
	for name, c := range map[string]struct {
		from, to time.Duration // log span, relative to noon
		want     string
	}{
		"log begins after noon": {time.Hour, 2 * time.Hour, "include the older files"},
		"log ends before noon":  {-2 * time.Hour, -time.Hour, "include the newer files"},
		"log covers noon":       {-time.Hour, time.Hour, "was not signed by this Vault"},
	} {
		f := newFixture(t, true)
		f.sign(noon.Add(c.from), otherBatch())
		f.sign(noon.Add(c.to), otherBatch())
		r := f.mustRun(newToken("ES256", "jti-1", ""))
		if r.Found || len(r.Signatures) != 0 {
			t.Errorf("%s: got %+v, want no signatures", name, r)
		}
		wantNote(t, r, c.want)
	}
}

func TestNotFound(t *testing.T) {
	f := newFixture(t, true)
	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "other"})
	wantNote(t, f.mustRun("jti-1"), "neither the records nor Vault's audit log")

	f = newFixture(t, true)
	f.logText.WriteString("not an audit entry\n")
	r := f.mustRun("jti-1")
	wantNote(t, r, "contains no audit entries")
	wantNote(t, r, "1 line of Vault's audit log could not be read")
}

type failingHasher struct{ err error }

func (h failingHasher) All(context.Context, []string) ([]string, error) { return nil, h.err }

// If hashes are unavailable, Run must fail unless the token's input also appears unhashed
// in the log.
func TestHashedWithoutVault(t *testing.T) {
	f := newFixture(t, false)
	text := newToken("ES256", "jti-1", "")
	in := vaultInput(t, text, crypto.SHA256)
	f.sign(noon, batchWith(in, "jti-1"))

	if _, err := f.run(text, nil); err == nil || !strings.Contains(err.Error(), "hashed") {
		t.Errorf("without Vault: got %v, want an error about hashing", err)
	}
	errDenied := errors.New("denied")
	if _, err := f.run(text, failingHasher{errDenied}); !errors.Is(err, errDenied) {
		t.Errorf("with permission denied: got %v, want the hasher's error", err)
	}

	// Now simulate tuning the mount so that Vault logs inputs unhashed.
	f.cfg.Unhashed = unhashedKeys
	f.log = vaultlogtest.New(&f.logText, f.cfg)
	f.sign(noon, batchWith(in, "jti-1"))
	r, err := f.run(text, failingHasher{errDenied})
	if err != nil {
		t.Fatal(err)
	}
	if !r.Found || len(r.Signatures) != 1 {
		t.Errorf("got %+v, want the unhashed signature", r)
	}
	wantNote(t, r, "denied")
}

// References are hashed if the mount's audit_non_hmac_request_keys lists only "input".
func TestHashedReferences(t *testing.T) {
	f := newFixture(t, true)
	f.cfg.Unhashed = []string{"input"}
	f.log = vaultlogtest.New(&f.logText, f.cfg)
	f.sign(noon.Add(-time.Hour), otherBatch())
	f.sign(noon, batchWith("aW4=", "jti-1"))
	r := f.mustRun("jti-1")
	expect.Equal(t, "Found", r.Found, true)
	if len(r.Signatures) != 1 {
		t.Fatalf("got %d signatures, want 1", len(r.Signatures))
	}
	expect.Equal(t, "Signatures[0].FoundBy", r.Signatures[0].FoundBy, trace.ByReference)
}

// For EdDSA and HS256, the input is the whole token minus its signature. The report must
// contain neither the token nor its input.
func TestReportOmitsToken(t *testing.T) {
	for alg, hash := range map[string]crypto.Hash{"EdDSA": 0, "HS256": 0, "ES256": crypto.SHA256} {
		t.Run(alg, func(t *testing.T) {
			f := newFixture(t, true)
			text := newToken(alg, "jti-1", "sid-1")
			in := vaultInput(t, text, hash)
			f.sign(noon, batchWith(in, "jti-1"))
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", SID: "sid-1", Input: in})
			r := f.mustRun(text)
			expect.Equal(t, "Found", r.Found, true)
			expect.Equal(t, "number of records", len(r.Records), 1)
			expect.Equal(t, "number of session tokens", len(r.Lineage), 1)
			report, err := json.Marshal(r)
			if err != nil {
				t.Fatal(err)
			}
			for _, part := range append(strings.Split(text, ".")[:2], in) {
				if bytes.Contains(report, []byte(part)) {
					t.Errorf("report leaks %q", part)
				}
			}
		})
	}
}

// A missing intent record proves nothing unless the records cover the time when the token
// was signed.
func TestComparisonWithRecords(t *testing.T) {
	claims := fmt.Sprintf(`{"jti":"jti-1","sub":"user:alice","client_id":"shop","aud":["https://[::1]/","b"],"iat":%d,"exp":%d}`, noon.Unix(), noon.Add(time.Hour).Unix())
	text := encodeJWS(`{"alg":"ES256"}`, claims)
	genuine := audit.Record{
		JTI: "jti-1", Subject: "user:alice", ClientID: "shop", Audience: []string{"https://[::1]/", "b"}, IssuedAt: noon.Unix(), Expiry: noon.Add(time.Hour).Unix(),
		Input: vaultInput(t, text, crypto.SHA256),
	}
	bobRecord, otherTokenRecord := genuine, genuine
	bobRecord.Subject = "user:bob"
	otherTokenRecord.Input = "b3RoZXI="
	const onlyFirstReplica = "the time of signing is covered by the records of signet-1; provide the records of all replicas"
	for name, c := range map[string]struct {
		record *audit.Record // nil if the token has no record
		// startLater makes the records begin after the time of the signature.
		startLater bool
		// hasOtherReplica adds a replica whose missing records could account for the token.
		hasOtherReplica bool
		verdict         trace.Verdict
		differingClaim  string // name of the claim that should differ, if any
		caveat          string // expected prefix of the caveat
	}{
		"claims match":                      {record: &genuine, verdict: trace.Signed},
		"different subject":                 {record: &bobRecord, verdict: trace.ClaimsMismatch, differingClaim: "subject"},
		"different token with the same jti": {record: &otherTokenRecord, verdict: trace.Unrecorded, caveat: onlyFirstReplica},
		"no record":                         {verdict: trace.Unrecorded, caveat: onlyFirstReplica},
		"no record, older records missing":  {hasOtherReplica: true, verdict: trace.Unrecorded, caveat: "replica signet-9's records before number 3131 were not provided"},
		"no record, records start later":    {startLater: true, verdict: trace.Inconclusive},
	} {
		for _, devices := range []int{1, 2} { // entries logged by both audit devices must be counted once
			f := newFixture(t, true)
			f.sign(noon, batchWith(genuine.Input, "jti-1"))
			f.logText.Write(bytes.Repeat(f.logText.Bytes(), devices-1))
			f.hasOtherReplica = c.hasOtherReplica
			if !c.startLater {
				f.addRecord(noon.Add(-time.Minute), audit.Record{Event: audit.EventStart})
			}
			if c.record != nil {
				f.addBatch(noon, audit.OutcomeIssued, *c.record)
			}
			// Add a record so that the records extend past noon.
			f.addRecord(noon.Add(time.Minute), audit.Record{Event: audit.EventStart})

			r := f.mustRun(f.withSignature(text))
			differingClaim := "" // the names of the claims that differ
			for _, claim := range r.Claims {
				if claim.Differs() {
					differingClaim += claim.Name
				}
			}
			name := fmt.Sprintf("%s, %d devices", name, devices)
			if r.Verdict != c.verdict || differingClaim != c.differingClaim {
				t.Errorf("%s: got %s with differing claims %q, want %s and %q", name, r.Verdict, differingClaim, c.verdict, c.differingClaim)
			}
			if !strings.HasPrefix(r.Caveat, c.caveat) || c.caveat == "" && r.Caveat != "" {
				t.Errorf("%s: caveat = %q, want %q", name, r.Caveat, c.caveat)
			}
			if len(r.Signatures) != 1 {
				t.Errorf("%s: got %d signatures, want 1", name, len(r.Signatures))
			}
		}
	}
}

// A record accounts for a signature only if the requester had Signet's policies and sent
// the input in the same form that Signet does.
func TestForgedRecord(t *testing.T) {
	text := newToken("ES256", "jti-1", "sid-1")
	digest := vaultlogtest.Item{Input: vaultInput(t, text, crypto.SHA256), Reference: "jti-1"}
	rawInput := vaultlogtest.Item{Input: vaultInput(t, text, 0)}
	genuine := audit.Record{JTI: "jti-1", SID: "sid-1", IssuedAt: noon.Unix(), Expiry: noon.Add(time.Hour).Unix(), Input: digest.Input}
	otherSessionRecord, noSessionRecord := genuine, genuine
	otherSessionRecord.SID = "sid-2"
	noSessionRecord.SID = ""
	clientRecord := genuine // this record names a client, but the token does not
	clientRecord.ClientID = "shop"
	profileRecord := clientRecord
	profileRecord.Profile = "github"
	const noPolicyReason = "the requesting Vault token has none of Signet's policies"

	for name, c := range map[string]struct {
		deployment    deployment.Name // empty if unknown
		item          vaultlogtest.Item
		requester     vaultlogtest.Identity
		record        audit.Record
		verdict       trace.Verdict
		outsideReason string
	}{
		"requested by Signet":                 {"signet", digest, vaultlogtest.Identity{}, genuine, trace.Signed, ""},
		"custom role":                         {"signet", digest, vaultlogtest.Identity{Role: "ours", Policies: []string{"default", "signet-issuer"}}, genuine, trace.Signed, ""},
		"deployment name unknown":             {"", digest, vaultlogtest.Identity{Role: "shop-issuer", Policies: []string{"shop-issuer"}}, genuine, trace.Signed, ""},
		"different deployment":                {"signet", digest, vaultlogtest.Identity{Role: "shop-issuer", Policies: []string{"shop-issuer"}}, genuine, trace.Unrecorded, noPolicyReason},
		"root token":                          {"signet", digest, rootIdentity, genuine, trace.Unrecorded, noPolicyReason},
		"root token, deployment name unknown": {"", digest, rootIdentity, genuine, trace.Unrecorded, noPolicyReason},
		"root token, raw input":               {"signet", rawInput, rootIdentity, genuine, trace.Unrecorded, noPolicyReason},
		"Signet's role, raw input":            {"signet", rawInput, vaultlogtest.Identity{}, genuine, trace.Unrecorded, "the raw signing input was signed"},
		"record has a different session":      {"signet", digest, vaultlogtest.Identity{}, otherSessionRecord, trace.ClaimsMismatch, ""},
		"record has no session":               {"signet", digest, vaultlogtest.Identity{}, noSessionRecord, trace.ClaimsMismatch, ""},
		"record has an extra client":          {"signet", digest, vaultlogtest.Identity{}, clientRecord, trace.ClaimsMismatch, ""},
		"JWT for a third-party service":       {"signet", digest, vaultlogtest.Identity{}, profileRecord, trace.Signed, ""},
	} {
		for _, unhashed := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", unhashed ", unhashed), func(t *testing.T) {
				f := newFixture(t, unhashed)
				f.deployment = c.deployment
				f.addBatch(noon, audit.OutcomeIssued, c.record)
				f.sign(noon, vaultlogtest.Batch{Single: c.item == rawInput, Items: []vaultlogtest.Item{c.item}, Requester: c.requester})

				r := f.mustRun(f.withSignature(text))
				expect.Equal(t, "Verdict", r.Verdict, c.verdict)
				expect.Equal(t, "Caveat", r.Caveat, "")
				if len(r.Signatures) != 1 {
					t.Fatalf("got %d signatures, want 1", len(r.Signatures))
				}
				if got := r.Signatures[0].OutsideReason; !strings.HasPrefix(got, c.outsideReason) || c.outsideReason == "" && got != "" {
					t.Errorf("OutsideReason = %q, want %q", got, c.outsideReason)
				}
			})
		}
	}
}

// One replica issues two tokens in a session, and the test traces the second. The signing
// request for the first token came from 127.0.0.1, so any other address must produce a
// note.
func TestOtherAddress(t *testing.T) {
	for address, expectNote := range map[string]bool{"127.0.0.1": false, "10.0.0.66": true} {
		f := newFixture(t, true)
		for jti, from := range map[string]string{"jti-1": "127.0.0.1", "jti-2": address} {
			in := base64.StdEncoding.EncodeToString([]byte(jti))
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: jti, SID: "sid-1", Input: in})
			b := batchWith(in, jti)
			b.Requester.Address = from
			f.sign(noon, b)
		}
		r := f.mustRun("jti-2")
		hasNote := strings.Contains(fmt.Sprint(r.Notes),
			"came from 10.0.0.66, but the requests that replica signet-1 made for the session's other tokens came from 127.0.0.1")
		if r.Verdict != trace.Signed || hasNote != expectNote {
			t.Errorf("from %s: got verdict %s and notes %q, want signed and note = %v", address, r.Verdict, r.Notes, expectNote)
		}
	}
}

// The records of signet-2 end before the token was signed, so the caveat must not list that
// replica as covered.
func TestCaveatListsCoveredReplicas(t *testing.T) {
	f := newFixture(t, true)
	text := newToken("ES256", "jti-1", "")
	f.sign(noon, batchWith(vaultInput(t, text, crypto.SHA256), "jti-1"))
	f.addRecord(noon.Add(-time.Minute), audit.Record{Event: audit.EventStart})
	f.addRecord(noon.Add(time.Minute), audit.Record{Event: audit.EventStop})
	f.seq = 0 // start a new chain
	f.addRecord(noon.Add(-time.Minute), audit.Record{Event: audit.EventStart})
	f.records[2].Replica = "signet-2"

	r := f.mustRun(text)
	if r.Verdict != trace.Unrecorded || !strings.Contains(r.Caveat, "the records of signet-1;") {
		t.Errorf("got verdict %s and caveat %q, want %s and only signet-1", r.Verdict, r.Caveat, trace.Unrecorded)
	}
}

// The token was signed an hour before the first record. A later token has the same jti and
// does have a record, but that record must not affect the verdict.
func TestSignedBeforeFirstRecord(t *testing.T) {
	f := newFixture(t, true)
	tracedToken, otherToken := newToken("ES256", "jti-1", ""), newToken("ES256", "jti-1", "sid-1")
	f.sign(noon.Add(-time.Hour), batchWith(vaultInput(t, tracedToken, crypto.SHA256), "jti-1"))
	otherInput := vaultInput(t, otherToken, crypto.SHA256)
	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: otherInput})
	f.sign(noon, batchWith(otherInput, "jti-1"))
	f.addRecord(noon.Add(time.Minute), audit.Record{Event: audit.EventStart}) // extends the records past noon
	if r := f.mustRun(tracedToken); r.Verdict != trace.Inconclusive {
		t.Errorf("got verdict %s, want %s", r.Verdict, trace.Inconclusive)
	}
}

// A record file that cannot be opened causes an error, but unreadable lines only produce a
// note.
func TestBadRecordFiles(t *testing.T) {
	f := newFixture(t, true)
	f.sign(noon, batchWith("aW4=", "jti-1"))
	log := testutil.TempFile(t, "audit.log", f.logText.Bytes())
	subject, err := trace.Parse("jti-1")
	if err != nil {
		t.Fatal(err)
	}
	run := func(records string) (*trace.Report, error) {
		return trace.Run(t.Context(), trace.Config{Log: logscan.Source{Paths: []string{log}}, Records: logscan.Source{Paths: []string{records}}}, subject)
	}
	if _, err := run(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	if _, err := run(t.TempDir()); err == nil || !strings.Contains(err.Error(), "is a directory; specify the files in it") {
		t.Error(err)
	}

	const (
		otherProgramLine  = `{"msg":"jti-1"}`
		truncatedLine     = `{"v":1,"jti":"jti-1",`
		laterVersionLine  = `{"v":9,"jti":"jti-1"}`
		invalidExpiryLine = `{"v":1,"seq":1,"time":"2026-03-01T12:00:00.000000Z","replica":"r","event":"token","batch":1,"jti":"jti-1","exp":"soon","prev":null}`
	)
	r, err := run(testutil.TempFile(t, "records", strings.Join([]string{otherProgramLine, truncatedLine, laterVersionLine, invalidExpiryLine, "other\n"}, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	wantNote(t, r, "3 lines of the issuance records") // lines from other programs are not counted
}

// Parse errors must not include the text that was parsed.
func TestParseErrors(t *testing.T) {
	parts := strings.Split(newToken("ES256", "jti-1", "sid-1"), ".")
	for name, c := range map[string]struct{ text, want string }{
		"empty":                {" \n", "input is empty"},
		"two parts":            {parts[0] + "." + parts[1], "malformed token"},
		"truncated header":     {parts[0][:10], "malformed token"},
		"header not base64":    {"a!." + parts[1] + ".c", "malformed token"},
		"header not JSON":      {"YQ." + parts[1] + ".c", "malformed token"},
		"claims not JSON":      {parts[0] + ".YQ.c", "malformed token"},
		"alg none":             {newToken("none", "j", ""), "alg"},
		"encryption alg":       {newToken("RSA-OAEP", "j", ""), "alg"},
		"five parts, as a JWE": {parts[0] + ".a.b.c.d", "malformed token"},
		"two jtis":             {"jti-1 jti-2", "neither a token nor a jti"},
		"too long":             {strings.Repeat("a", 300), "neither a token nor a jti"},
		"refresh token":        {"sgr_" + strings.Repeat("a", 73), "refresh token"},
	} {
		_, err := trace.Parse(c.text)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: unexpected error %v", name, err)
		}
		if err != nil && len(c.text) > 20 && strings.Contains(err.Error(), c.text[:20]) {
			t.Errorf("%s: error leaks the input: %v", name, err)
		}
	}
}

func TestParseSubject(t *testing.T) {
	s, err := trace.Parse(" " + newToken("ES256", "jti-1", "sid-1") + "\n")
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "IsToken", s.IsToken, true)
	expect.Equal(t, "JTI", s.JTI, "jti-1")
	expect.Equal(t, "SID", s.SID, "sid-1")
	expect.Equal(t, "KID", s.KID, "k1")
	expect.Equal(t, "Iat", s.Iat, noon)
	expect.Equal(t, "Exp", s.Exp, noon.Add(time.Hour))
	const jti = "xF3kq0c1TtqdM5aDkRzAKA"
	s, err = trace.Parse(jti)
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "IsToken", s.IsToken, false)
	expect.Equal(t, "JTI", s.JTI, jti)
}

// Parse must not panic or return an empty subject, and its errors must not include the
// input.
func FuzzParse(f *testing.F) {
	for _, s := range []string{newToken("ES256", "j", "s"), newToken("EdDSA", "", ""), "jti", "", "a.b.c", "eyJ"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := trace.Parse(text)
		if err == nil && !s.IsToken && s.JTI == "" {
			t.Errorf("Parse(%q) returned an empty subject", text)
		}
		if err != nil && len(text) > 40 && strings.Contains(err.Error(), text) {
			t.Errorf("error leaks the input: %v", err)
		}
	})
}

func TestUnknownJTIHasNoTimeOfIssuance(t *testing.T) {
	f := newFixture(t, true)
	f.sign(noon, batchWith("aW4=", "jti-1"))
	if r := f.mustRun("jti-unknown"); r.Found || strings.Contains(fmt.Sprint(r.Notes), "time of issuance") {
		t.Errorf("got %+v, want no signature and no claim that the log covers its time", r)
	}
}

// Another encoding keeps the hash chain intact, so it must not hide a record.
func TestReencodedRevocation(t *testing.T) {
	f := newFixture(t, true)
	f.reencode = []string{`"event":`, `"event": `, "jti-1", `jti\u002d1`}
	f.sign(noon, batchWith("aW4=", "jti-1"))
	f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: "aW4="})
	f.addRecord(noon.Add(time.Minute), audit.Record{Event: audit.EventRevoked, JTI: "jti-1"})
	wantEvents(t, f, true)
}

func TestUnhashedParameterShowsNoOtherSalt(t *testing.T) {
	f := newFixture(t, false)
	f.log = vaultlogtest.New(&f.logText, vaultlogtest.Config{Unhashed: []string{"marshaling_algorithm"}})
	f.sign(noon, otherBatch())
	if r := f.mustRun("jti-1"); r.Verdict != trace.NotFound {
		t.Errorf("got %s, want %s", r.Verdict, trace.NotFound)
	}
}

func TestRequestForUnrecordedKeyIsNoted(t *testing.T) {
	for key, version := range map[string]int{"signet-es256": 4, "signet-other": 3} {
		t.Run(key, func(t *testing.T) {
			f := newFixture(t, true)
			f.addBatch(noon, audit.OutcomeIssued, audit.Record{JTI: "jti-1", Input: "eA=="})
			b := batchWith("eA==", "jti-1")
			b.Key, b.Version = key, version
			f.sign(noon, b)
			if notes := fmt.Sprint(f.mustRun("jti-1").Notes); !strings.Contains(notes, "does not appear in any record") {
				t.Errorf("got the notes %q, want one about the key", notes)
			}
		})
	}
}
