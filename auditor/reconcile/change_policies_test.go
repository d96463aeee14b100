package reconcile_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultspec"
)

// The configuration has the rings es and hs, in that order, but not old.
var (
	es, hs = rings[0], rings[1]
	old    = vaultkeys.RingConfig{Name: "signet-old", Algorithm: signer.PS384}
)

// writePolicies adds the three policy writes of `signet vault init`.
func (w *world) writePolicies(spec vaultspec.Spec) []entry {
	all, err := vaultspec.Policies(spec)
	if err != nil {
		panic(err) // the tests' keys are valid
	}
	w.advance(time.Second)
	for _, p := range all {
		w.requestWith("update", "sys/policies/acl/"+p.Name, map[string]any{"policy": p.Text}).sender = admin
	}
	return w.entries[len(w.entries)-len(all):]
}

func (w *world) initVault(rings ...vaultkeys.RingConfig) []entry {
	return w.writePolicies(vaultspec.Spec{Rings: rings})
}

// signWith adds a request that signs with r as a replica would, without a record.
func (w *world) signWith(r vaultkeys.RingConfig) *entry {
	e := w.signUndeclared(r.Name)
	if r.Algorithm.Symmetric() {
		return e
	}
	p := transitparams.Of(r.Algorithm, 0)
	e.path, e.params = "transit/sign/"+r.Name, map[string]string{"marshaling_algorithm": p.MarshalingAlgorithm}
	for name, value := range map[string]string{"hash_algorithm": p.HashAlgorithm, "signature_algorithm": p.SignatureAlgorithm} {
		if value != "" {
			e.params[name] = value
		}
	}
	return e
}

// issueWith has r1 issue a token with a ring that is not in the configuration.
func (w *world) issueWith(r vaultkeys.RingConfig) *entry { return w.issueForProfile(r, "") }

// issueForProfile is like issueWith, but r is the key of a JWT profile unless profile is empty.
func (w *world) issueForProfile(r vaultkeys.RingConfig, profile string) *entry {
	token := w.newToken(r.Name)
	token.Profile = profile
	b := w.recordIntents("r1", token)
	e := w.signWith(r)
	b.requestID, e.items = e.requestID, []item{itemOf(&b.items[0])}
	e.head = audit.FormatHead(sha256.Sum256(b.items[0].Append(nil)))
	w.recordOutcome(b, audit.OutcomeIssued)
	return e
}

// replaceRing follows the manual's steps for changing the algorithm, up to the removal of r
// from signet.yaml.
func (w *world) replaceRing(r vaultkeys.RingConfig) {
	w.initVault(r)
	w.issueWith(r)
	w.initVault(r, es, hs)
	w.issueTokens("r1", ring, 1)
}

// policyWorld returns a world in which nothing is signed or written before the event.
func policyWorld(form logForm, event func(w *world)) *world {
	w := newWorld(form)
	w.start("r1")
	event(w)
	w.issueTokens("r1", ring, 1)
	w.extendLog()
	return w
}

// policyFindings returns the kinds of n findings about policies, followed by more.
func policyFindings(n int, more ...reconcile.Kind) kinds {
	return append(slices.Repeat(kinds{reconcile.PolicyChanged}, n), more...)
}

func TestPolicyHistory(t *testing.T) {
	const removedNote = "wrote the policy signet-issuer with rules for signet-old (since removed"
	unchecked := reconcile.NotEvaluated // a signature that is not reconciled, because it is not a ring's
	for name, c := range map[string]struct {
		misuse
		note string
	}{
		"rings in another order": {misuse: misuse{event: func(w *world) {
			w.initVault(es, hs)
			w.issueTokens("r1", hmacRing, 1)
			w.initVault(hs, es)
		}}},
		"ring added later": {misuse: misuse{event: func(w *world) {
			w.initVault(es)
			w.issueTokens("r1", ring, 1)
			w.initVault(hs, es)
			w.issueTokens("r1", hmacRing, 1)
		}}},
		"configured ring dropped from the policies": {misuse: misuse{
			event: func(w *world) {
				w.initVault(es, hs)
				w.initVault(es)
			},
			want: policyFindings(3), message: "lost its rules for the key signet-hs256",
		}},
		"configured ring dropped after it signed": {misuse: misuse{
			event: func(w *world) {
				w.issueTokens("r1", hmacRing, 1)
				w.initVault(es)
			},
			want: policyFindings(3), message: "lost its rules for the key signet-hs256",
		}},

		"ring replaced": {note: removedNote, misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)
			},
		}},
		"ring added and removed again": {note: removedNote, misuse: misuse{
			event: func(w *world) {
				w.initVault(es, hs)
				w.initVault(es, old, hs)
				w.issueWith(old)
				w.initVault(es, hs)
			},
		}},
		"two rings replaced in turn": {note: "with rules for signet-old, signet-older (", misuse: misuse{
			event: func(w *world) {
				older := vaultkeys.RingConfig{Name: "signet-older", Algorithm: signer.EdDSA}
				w.initVault(older)
				w.issueWith(older)
				w.initVault(older, old)
				w.replaceRing(old)
				w.initVault(es, hs)
			},
		}},
		"JWT key removed": {note: removedNote, misuse: misuse{
			event: func(w *world) {
				w.writePolicies(vaultspec.Spec{Rings: rings, JWTs: []vaultspec.JWTKey{{RingConfig: old}}})
				w.issueForProfile(old, "partner")
				w.initVault(es, hs)
			},
			want: kinds{unchecked},
		}},
		"removed JWT key given to the keeper": {misuse: misuse{
			event: func(w *world) {
				w.writePolicies(vaultspec.Spec{Rings: rings, JWTs: []vaultspec.JWTKey{{RingConfig: old}}})
				w.issueForProfile(old, "partner")
				w.initVault(es, hs)
				asRing, _ := vaultspec.Policies(vaultspec.Spec{Rings: []vaultkeys.RingConfig{es, hs, old}})
				w.advance(time.Second)
				w.requestWith("update", "sys/policies/acl/signet-keeper", map[string]any{"policy": asRing[1].Text})
				w.initVault(es, hs)
			},
			want: policyFindings(1, unchecked), message: "was a JWT key, not a ring",
		}},
		"removed JWT key given to the keeper before it signed": {misuse: misuse{
			event: func(w *world) {
				w.initVault(es, hs, old)
				w.issueForProfile(old, "partner")
				w.initVault(es, hs)
			},
			want: policyFindings(1, unchecked), message: "was a JWT key, not a ring",
		}},
		"ring replaced, in a log that starts after the setup": {note: removedNote, misuse: misuse{
			event: func(w *world) {
				w.issueWith(old)
				w.initVault(old, es, hs)
				w.initVault(es, hs)
			},
		}},
		"narrowed text written to another policy": {note: "changed the policy signet-x/signet-issuer", misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)[0].path = "sys/policies/acl/signet-x/signet-issuer"
			},
			want: policyFindings(2), message: "no later write drops it",
		}},
		"narrowed text written only to Vault's cache": {misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)[0].path = "sys/policies/acl/signet-issuer/ "
			},
			want: policyFindings(3), message: "no later write drops it",
		}},
		"policies not narrowed yet": {misuse: misuse{
			event: func(w *world) { w.replaceRing(old) },
			want:  policyFindings(6), message: "run `signet vault init --narrow-policies`",
		}},
		"narrowing has no response": {misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)[0].responded = false
			},
			want: policyFindings(2), message: "no later write drops it",
		}},
		"old policies restored": {note: removedNote, misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)
				w.initVault(old, es, hs)
			},
			want: policyFindings(3), message: "an earlier write had dropped",
		}},
		"old policies restored, used and narrowed again": {note: removedNote, misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.initVault(es, hs)
				w.initVault(old, es, hs)
				w.issueWith(old)
				w.initVault(es, hs)
			},
			want: policyFindings(3), message: "an earlier write had dropped",
		}},
		"old policies restored, in a log that starts after they were first written": {misuse: misuse{
			event: func(w *world) {
				w.issueWith(old)
				w.initVault(es, hs)
				w.initVault(old, es, hs)
				w.initVault(es, hs)
			},
			want: policyFindings(3), message: "an earlier write had dropped",
		}},
		"old policies restored, in a log that starts after they were narrowed": {misuse: misuse{
			event: func(w *world) {
				w.initVault(old, es, hs)
				w.signWith(old)
				w.initVault(es, hs)
			},
			want: policyFindings(3, unchecked), message: "which no issuance record mentions",
		}},
		"old policy restored after an unknown text": {misuse: misuse{
			event: func(w *world) {
				w.replaceRing(old)
				w.requestWith("update", "sys/policies/acl/signet-issuer", widePolicy)
				w.initVault(old, es, hs)
				w.initVault(es, hs)
			},
			want: policyFindings(2), message: "differs from what",
		}},
		"extra parameter": {misuse: misuse{
			event: func(w *world) {
				w.requestWith("update", "sys/policy/signet-issuer", map[string]any{"policy": policies()[0].Text, "rules": `path "*" {}`})
			},
			want: policyFindings(1),
		}},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			got := policyWorld(form, c.event).compare(t)
			got.wantKinds(t, name, c.want...)
			got.wantNote(t, name, c.note)
			if len(got.findings) > 0 && !strings.Contains(got.findings[0].Message, c.message) {
				t.Errorf("%s: want a message containing %q, got %s", name, c.message, got.findings[0].Message)
			}
		})
	}
}

// Only a signature that Signet's own role obtained shows that a removed ring was Signet's.
func TestEvidenceOfRemovedRing(t *testing.T) {
	for name, spoil := range map[string]func(e *entry){
		"rejected":    func(e *entry) { e.err = "permission denied" },
		"no response": func(e *entry) { e.responded = false },
		"failed item": func(e *entry) { e.items[0].failed = true },
		"root token":  func(e *entry) { e.sender = admin },
		"keeper": func(e *entry) {
			e.sender = vaultlogtest.Identity{Role: "signet-keeper", Policies: []string{"signet-keeper"}}
		},
		"token with the policy": func(e *entry) { e.sender = manualToken },
		"another algorithm":     func(e *entry) { e.params["signature_algorithm"] = "pkcs1v15" },
	} {
		got := policyWorld(hashedLog, func(w *world) {
			w.initVault(old, es, hs)
			spoil(w.issueWith(old))
			w.initVault(es, hs)
		}).compare(t)
		isIssuerPolicy := func(f reconcile.Finding) bool {
			return f.Kind == reconcile.PolicyChanged && strings.HasSuffix(f.Path, "/signet-issuer")
		}
		if !slices.ContainsFunc(got.findings, isIssuerPolicy) {
			t.Errorf("%s: the issuer's policy was accepted: %+v", name, got.findings)
		}
	}
}

func TestRemovedRingOfEveryAlgorithm(t *testing.T) {
	for _, algorithm := range signer.Algorithms() {
		policyWorld(hashedLog, func(w *world) {
			w.replaceRing(vaultkeys.RingConfig{Name: old.Name, Algorithm: algorithm})
			w.initVault(es, hs)
		}).compare(t).wantKinds(t, string(algorithm))
	}
}

// If the records start after a removed ring's last signature, they cannot confirm that the
// ring was Signet's.
func TestRemovedRingWithoutOlderRecords(t *testing.T) {
	dropped := 0
	w := policyWorld(hashedLog, func(w *world) {
		w.initVault(old)
		w.issueWith(old)
		dropped = len(w.chain("r1").Lines)
		w.initVault(es, hs)
	})
	w.chain("r1").Lines = w.chain("r1").Lines[dropped:]
	w.compare(t).wantKinds(t, "three policies and the signature", slices.Repeat(kinds{reconcile.NotEvaluated}, 4)...)
}

// A restored policy must not pass for an old write because its timestamp is wrong.
func TestBackdatedPolicy(t *testing.T) {
	var since time.Time
	w := policyWorld(hashedLog, func(w *world) {
		w.replaceRing(old)
		beforeNarrowing := w.now
		w.initVault(es, hs)
		w.advance(time.Hour)
		since = w.now
		for range 10 {
			w.issueTokens("r1", ring, 1)
		}
		restored := w.initVault(old, es, hs)
		for i := range restored {
			restored[i].time = beforeNarrowing
		}
	})
	cfg := w.config()
	cfg.Since = since
	compare(t, cfg, t.TempDir()).wantKinds(t, "backdated", policyFindings(3)...)
}

// With log_raw, policies are recognized without Vault.
func TestUnhashedPolicy(t *testing.T) {
	cfg := policyWorld(unhashedLog, func(w *world) {
		body, err := json.Marshal(map[string]string{"policy": policies()[0].Text})
		if err != nil {
			t.Fatal(err)
		}
		w.request("update", "sys/policies/acl/signet-issuer").data = body
	}).config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "unhashed")
}

// Seven rings have more than 13,000 arrangements.
func TestPolicyHashRequestsAreBounded(t *testing.T) {
	many := slices.Clone(rings)
	for i := range 5 {
		many = append(many, vaultkeys.RingConfig{Name: fmt.Sprint("ring-", i), Algorithm: signer.EdDSA})
	}
	reconcileMany := func(event func(w *world)) (got *comparison, hashRequests int64) {
		w := policyWorld(hashedLog, event)
		cfg := w.config()
		cfg.Spec.Rings, cfg.Keys = many, reconcile.KeysOf(many, macKey, nil)
		return compare(t, cfg, t.TempDir()), w.hasher.calls.Load()
	}

	got, requests := reconcileMany(func(w *world) { w.initVault(many...) })
	got.wantKinds(t, "current policies")
	if requests != 3 {
		t.Errorf("current policies: got %d hash requests, want 3", requests)
	}

	got, _ = reconcileMany(func(w *world) {
		w.initVault(many[:2]...)
		w.initVault(slices.Concat(many[1:], many[:1])...)
	})
	got.wantKinds(t, "five rings added, then one moved to the front")

	got, requests = reconcileMany(func(w *world) {
		for i := range 50 {
			w.requestWith("update", "sys/policies/acl/signet-keeper", map[string]any{"policy": fmt.Sprint("# ", i)})
		}
	})
	got.wantKinds(t, "unknown texts", policyFindings(50)...)
	const maxRequests = 1000*2 + 2 // two templates, plus two requests to identify the salt
	if requests > maxRequests || !strings.Contains(got.findings[0].Message, "only the 1000 most similar were compared") {
		t.Errorf("got %d hash requests and %q, want at most %d and a mention of the limit", requests, got.findings[0].Message, maxRequests)
	}
}

// An exhaustedHasher fails after it has computed limit hashes.
type exhaustedHasher struct {
	hasher

	limit int64
}

func (h *exhaustedHasher) All(ctx context.Context, values []string) ([]string, error) {
	if h.calls.Load() >= h.limit {
		return nil, errDown
	}
	return h.hasher.All(ctx, values)
}

// If Vault fails partway, a recognized write may be legitimate because of a later write that
// could no longer be recognized.
func TestVaultFailureAccusesNoPolicyWrite(t *testing.T) {
	w := policyWorld(hashedLog, func(w *world) {
		w.initVault(es, old)
		w.issueWith(old)
		w.initVault(es, hs, old)
		w.initVault(hs, old, es)
		w.initVault(es, hs, old)
		w.initVault(es, hs)
	})
	w.compare(t).wantKinds(t, "Vault is available")
	for limit := range w.hasher.calls.Load() {
		cfg := w.config()
		cfg.Hasher = &exhaustedHasher{limit: limit}
		for _, f := range compare(t, cfg, t.TempDir()).findings {
			if f.Kind != reconcile.NotEvaluated {
				t.Fatalf("Vault failed after %d hashes: got %s (%s), want %s", limit, f.Kind, f.Message, reconcile.NotEvaluated)
			}
		}
	}
}

// A log without signatures does not reveal its salt, but a recognized policy text does.
func TestPolicyChangeInLogWithoutSignatures(t *testing.T) {
	w := newWorld(hashedLog)
	w.start("r1")
	w.initVault(es, hs)
	w.initVault(es)
	w.extendLog()
	got := w.compare(t).findings
	if len(got) == 0 {
		t.Fatal("got no findings")
	}
	expect.Equal(t, "findings[0].Kind", got[0].Kind, reconcile.PolicyChanged)
	if want := "lost its rules"; !strings.Contains(got[0].Message, want) {
		t.Errorf("findings[0].Message = %q, want it to contain %q", got[0].Message, want)
	}
}

// The audit host has its own signet.yaml, which is easily forgotten when a ring is added.
func TestFindingsForUnknownRingAdviseAddingIt(t *testing.T) {
	for name, sign := range map[string]func(*world, vaultkeys.RingConfig) *entry{
		"with its records":    (*world).issueWith,
		"without its records": (*world).signWith,
	} {
		t.Run(name, func(t *testing.T) {
			got := policyWorld(hashedLog, func(w *world) {
				w.initVault(es, hs, old)
				sign(w, old)
			}).compareNow(t)
			got.wantKinds(t, name, policyFindings(3, reconcile.NotEvaluated)...)
			for _, f := range got.findings {
				if !strings.Contains(f.Description, old.Name) || !strings.Contains(f.Description, "add it to the auditor's signet.yaml") {
					t.Errorf("%s: got %q", f.Kind, f.Description)
				}
			}
		})
	}
	// Until the ring has signed, the log does not show its name.
	got := policyWorld(hashedLog, func(w *world) { w.initVault(es, hs, old) }).compare(t)
	if len(got.findings) == 0 || !strings.Contains(got.findings[0].Message, "add it to the auditor's signet.yaml too; otherwise restore") {
		t.Errorf("got %+v", got.findings)
	}
}
