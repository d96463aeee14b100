package reconcile_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/seeded"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
)

// This file has three properties of the verdict: a forgery is never clean, a further request
// never hides a finding, and an honest history is never accused. Where the first and the third
// conflict, the first wins.

// quickCases is the number of cases outside soak runs.
const quickCases = 150

// An exception is a case in which a property does not hold. Its value is part of a row in
// docs/audit/guarantees.md or docs/audit/reference.md.
type exception string

const (
	// Exceptions to TestForgeryIsNeverClean.
	swappedInHashedLog exception = "Swaps an input of a recorded request, if Vault's log is hashed"
	swappedDerivation  exception = "Swaps the input of a key derivation, or sends a changed copy of the refresh token secret's derivation"
	swappedAtStart     exception = "Changes a request whose issuance records are older than the records that you provide"
	derivedAsReplica   exception = "Obtains the refresh token secret by imitating the replica's own request"

	// The exception to TestFurtherRequestNeverHidesFinding.
	afterRecordsEnd exception = "keeps signing with a replica's credentials after its last provided record"

	// The exception to TestRandomHistoriesAreClean.
	earlierProcess exception = "Vault's log begins before the records"
)

func TestExceptionsAreDocumented(t *testing.T) {
	manual := string(testutil.ReadFile(t, "../../docs/audit/guarantees.md")) +
		string(testutil.ReadFile(t, "../../docs/audit/reference.md"))
	all := regexp.MustCompile(`(?m)^\t\w+ +exception = "(.+)"$`).FindAllSubmatch(testutil.ReadFile(t, "verdict_test.go"), -1)
	if len(all) == 0 {
		t.Fatal("found no exceptions in this file")
	}
	for _, match := range all {
		if !regexp.MustCompile(`(?m)^\|.*` + regexp.QuoteMeta(string(match[1]))).MatchString(manual) {
			t.Errorf("the manual has no row with %q", match[1])
		}
	}
}

// exceptIf returns e if the condition holds, and no exception otherwise.
func exceptIf(condition bool, e exception) exception {
	if condition {
		return e
	}
	return ""
}

// acceptedRequests adds one request of each kind that reconciliation accepts. Each function
// returns the exception for swapping one of that request's inputs.
var acceptedRequests = map[string]func(h *history) exception{
	"recorded": func(h *history) exception {
		h.issueTokens("r1", h.anyRing().Name, 1+h.index(3))
		return exceptIf(h.form == hashedLog, swappedInHashedLog)
	},
	"discarded": func(h *history) exception {
		b := h.recordTokens()
		h.sign(b)
		h.recordOutcome(b, audit.OutcomeDiscarded)
		return exceptIf(h.form == hashedLog, swappedInHashedLog)
	},
	"failed attempt": func(h *history) exception {
		b := h.recordTokens()
		h.sign(b).responded = rapid.Bool().Draw(h.t, "Vault survives")
		h.recordOutcome(b, audit.OutcomeUnknown)
		return ""
	},
	"probe": func(h *history) exception {
		h.probe()
		return ""
	},
	"derivation": func(h *history) exception {
		if h.anyRing().Name == hmacRing {
			h.deriveAs("r1", hmacRing, vaultkeys.KIDLabel)
		} else {
			h.deriveAs("r1", macKey, mackeys.Label)
		}
		return exceptIf(h.form == hashedLog && !h.canHash(), swappedDerivation)
	},
}

func (h *history) recordTokens() *batch {
	key, items := h.anyRing().Name, make([]audit.Record, 1+h.index(3))
	for i := range items {
		items[i] = h.newToken(key)
	}
	return h.recordIntents("r1", items...)
}

// rejectedItem returns an item that Vault rejects while it signs the rest of the batch.
func (h *history) rejectedItem() item {
	inputs := []string{hashWith(ourSalt, h.newInput()), "not base64"}
	return item{input: inputs[h.index(len(inputs))], failed: true}
}

// tamper changes e so that Vault signs an input that Signet did not send. It reports whether
// it only swapped an input.
func (h *history) tamper(e *entry) (swapped bool) {
	forged, at := h.undeclaredItem(), h.index(len(e.items))
	forged.version = e.items[0].version
	how := rapid.SampledFrom([]string{"swap", "swap behind a rejected input", "add", "reject and add"}).Draw(h.t, "how")
	switch how {
	case "swap":
		e.items[at].input = forged.input
	case "swap behind a rejected input":
		e.items[at].input = forged.input
		e.items = slices.Insert(e.items, 0, h.rejectedItem())
	case "add":
		e.items = append(e.items, forged)
	case "reject and add":
		e.items[at] = h.rejectedItem()
		e.items = append(e.items, forged)
	}
	return how == "swap"
}

// anySender returns r1's own Vault token, a second login at its address, or a stranger.
func (h *history) anySender() vaultlogtest.Identity {
	own := h.logins["r1"]
	return []vaultlogtest.Identity{{Accessor: "second login", Address: own.Address}, own, attacker, admin}[h.index(4)]
}

// anyRequest adds a signing request that no record names. Vault may reject all of it.
func (h *history) anyRequest() *entry {
	key := h.anyRing().Name
	switch h.index(6) {
	case 4:
		h.probe()
	case 5:
		h.derive(macKey, mackeys.Label)
	default:
		e := h.signingRequest(key)
		for range 1 + h.index(3) {
			if rapid.Bool().Draw(h.t, "signed") {
				e.items = append(e.items, h.undeclaredItem())
			} else {
				e.items = append(e.items, h.rejectedItem())
			}
		}
	}
	e := h.lastEntry()
	h.disguise(e)
	return e
}

// disguise chooses the sender and the parameters of a request that no record names.
func (h *history) disguise(e *entry) {
	e.sender, e.responded = h.anySender(), h.index(4) < 3
	e.params = []map[string]string{nil, {}, {"marshaling_algorithm": "asn1"}, {"algorithm": "sha2-512"}}[h.index(4)]
}

// forgeries holds the ways to forge. Each function also finishes the history, and returns the
// exception that applies, if any.
var forgeries = map[string]func(h *history) exception{
	"a proxy changes a request": func(h *history) exception {
		e := acceptedRequests[drawKey(h.t, acceptedRequests, "request")](h)
		swapped := h.tamper(h.lastEntry())
		h.finish()
		return exceptIf(swapped, e)
	},
	"a proxy sends a changed copy": func(h *history) exception {
		e := acceptedRequests[drawKey(h.t, acceptedRequests, "request")](h)
		original := *h.lastEntry()
		second := h.request("update", original.path)
		second.items, second.single, second.version, second.sender = slices.Clone(original.items), original.single, original.version, original.sender
		second.head = original.head
		swapped := h.tamper(second)
		h.finish()
		return exceptIf(swapped && e == swappedDerivation && strings.HasSuffix(original.path, macKey), e)
	},
	"a proxy changes a request as the records begin": func(h *history) exception {
		b := h.recordTokens()
		h.recordsFrom = b.items[h.index(len(b.items))].Time.Add(time.Microsecond)
		h.tamper(h.sign(b))
		h.recordOutcome(b, audit.OutcomeIssued)
		h.finish()
		return swappedAtStart
	},
	"someone signs": func(h *history) exception {
		h.disguise(h.signUndeclaredBatch(h.anyRing().Name, 1+h.index(2)))
		h.finish()
		return ""
	},
	"someone derives the refresh token secret": func(h *history) exception {
		h.derive(macKey, mackeys.Label)
		h.disguise(h.lastEntry())
		asReplica := h.lastEntry().sender.Accessor == h.logins["r1"].Accessor
		h.finish()
		return exceptIf(asReplica, derivedAsReplica)
	},
	"someone edits a record": func(h *history) exception {
		first := len(h.chain("r1").Lines)
		h.issueTokens("r1", h.anyRing().Name, 1+h.index(2))
		edited := first + h.index(len(h.chain("r1").Lines)-first)
		if rapid.Bool().Draw(h.t, "the period ends before the anchor") {
			h.until = h.now
		}
		h.issueCanary("r1", h.anyRing().Name)
		h.finish()
		lines := h.chain("r1").Lines
		switch rapid.SampledFrom([]string{"new chain", "broken chain", "new chain without canaries"}).Draw(h.t, "how") {
		case "broken chain":
			lines[edited] = editRecord(lines[edited])
			return ""
		case "new chain":
			h.rewrite(edited, editRecord)
			return ""
		}
		h.rewrite(edited, editRecord)
		for i := edited; i < len(lines); i++ {
			h.rewrite(i, func(line string) string { return strings.Replace(line, `"event":"canary"`, `"event":"token"`, 1) })
		}
		return ""
	},
}

// If Vault signed an input that Signet did not send, someone else derived the refresh token
// secret, or someone edited a record of the period that an anchor covers, the verdict is not
// clean.
func TestForgeryIsNeverClean(t *testing.T) {
	dir := t.TempDir()
	seeded.Check(t, quickCases, func(t *rapid.T) {
		h := newHistory(t, dir)
		excepted := forgeries[drawKey(t, forgeries, "forgery")](h)
		if h.reconcile().Summary.Verdict == reconcile.Clean && excepted == "" {
			t.Fatalf("the verdict is clean:\n%s", h.records())
		}
	})
}

// A signing request that no record names never turns exit code 3 into another.
func TestFurtherRequestNeverHidesFinding(t *testing.T) {
	dir := t.TempDir()
	seeded.Check(t, quickCases, func(t *rapid.T) {
		h := newHistory(t, dir)
		var excepted exception
		switch h.index(8) {
		case 6:
			h.requestWith("update", "auth/approle/role/signet-issuer", map[string]any{"token_policies": "admin"})
			h.finish()
		case 7:
			h.finish()
			h.advance(time.Second)
			h.disguise(h.signUndeclared(h.anyRing().Name))
			excepted = afterRecordsEnd
		default:
			forgeries[drawKey(t, forgeries, "forgery")](h)
		}
		h.limit = 0 // otherwise the request could be the one at which Vault fails
		if h.reconcile().Summary.Verdict != reconcile.Found {
			return
		}

		neighbor := h.entries[len(h.entries)-1-h.index(len(h.entries))].time
		delay := []time.Duration{-500 * time.Microsecond, 500 * time.Microsecond, 2 * time.Minute}[h.index(3)]
		h.anyRequest().time = neighbor.Add(delay)
		excepted = exceptIf(neighbor.Add(delay).After(timeOf(*h.recordFromEnd("r1", 0))), excepted)
		if after := h.reconcile(); after.Summary.Verdict != reconcile.Found && excepted == "" {
			t.Fatalf("the verdict became %s: %+v", after.Summary.Verdict, after.Findings)
		}
	})
}

// An honest history has no finding of misuse, wherever the logs begin. It is clean if Vault
// works and logs heads, and both logs cover the period.
func TestRandomHistoriesAreClean(t *testing.T) {
	dir := t.TempDir()
	seeded.Check(t, quickCases, func(t *rapid.T) {
		h := newHistory(t, dir)
		h.run(6)
		h.finish()
		covered := h.recordsFrom.IsZero() || !h.since.IsZero()
		for _, f := range h.reconcile().Findings {
			if isAboutHeads(f) && (!h.logsHeads || h.changesRelease) {
				continue
			}
			excepted := exceptIf(!covered && f.Kind == reconcile.UndeclaredSignature && h.precedesNewChain(f.Time), earlierProcess)
			if excepted == "" && (f.Kind.IndicatesMisuse() || covered && h.access == vaultWorks) {
				t.Fatalf("%+v\n%s", f, h.records())
			}
		}
	})
}

// precedesNewChain reports whether some replica's first provided record follows the given time
// and starts a new chain, so that nothing shows that the replica ran before.
func (h *history) precedesNewChain(at time.Time) bool {
	return slices.ContainsFunc(h.replicas, func(replica string) bool {
		lines := h.chain(replica).Lines
		first := slices.IndexFunc(lines, func(line string) bool { return !timeOf(line).Before(h.recordsFrom) })
		return first > 0 && strings.Contains(lines[first], `"prev":null`) && at.Before(timeOf(lines[first]))
	})
}
