package page_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/report"
	"signet/auditor/vaultlog"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
)

var startTime = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

const (
	hour = time.Hour
	day  = 24 * hour
)

var policy = lifecycle.Policy{
	PublishDelay: day, MaxTTL: hour, RotationPeriod: 10 * day, RetireMargin: 5 * time.Minute,
	RefreshInterval: 10 * time.Second, ClockSkew: 5 * time.Second,
}

// A history builds a test report by feeding records to a [report.Collector]. It assigns
// sequence numbers separately for each replica.
type history struct {
	*report.Collector
	seq map[string]uint64 // last sequence number, by replica
}

const margin = 10 * time.Second

func newHistory(now time.Time, rings ...lifecycle.RingConfig) *history {
	return &history{Collector: report.New(report.Config{Now: now, Rings: rings, Margin: margin}), seq: map[string]uint64{}}
}

// chainIndex identifies the hash chain that all test records belong to.
const chainIndex = 0

// add adds r to the history and returns its sequence number. A token or canary record
// starts a new batch, which is identified by that sequence number.
func (h *history) add(at time.Time, replica string, r audit.Record) (seq uint64) {
	h.seq[replica]++
	r.V, r.Seq, r.Time, r.Replica = audit.Version, h.seq[replica], at, replica
	if r.Event == audit.EventToken || r.Event == audit.EventCanary {
		r.Batch = r.Seq
	}
	h.AddRecord(&r, chainIndex)
	return r.Seq
}

// sign adds an intent record, followed by the batch record that holds its outcome.
func (h *history) sign(at time.Time, replica string, intent audit.Record, outcome audit.Outcome) {
	batch := h.add(at, replica, intent)
	h.add(at.Add(3*time.Millisecond), replica, audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: outcome})
}

// hostileNames holds names that would break the page if they were not escaped. Anyone who
// can edit the clients file, or who can send a client ID in a request, can choose such a
// name.
var hostileNames = []string{
	`<script>alert("x")</script>`, "pay\u202eolleh\u202c\u200b", "=cmd|' /C calc'!A0", "שלום-עולם-זה-לקוח-ארוך-מאוד-ארוך-מאוד",
	"WWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWW", "漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字",
	"z\u0301\u0302\u0303\u0304\u0305\u0306\u0307algo", "' onload='x", "\x00\x1b[31mred\xff",
}

var rings = []string{"signet-es256", "signet-ed25519"}

// monthHistory returns 30 days of random activity on two replicas and two rings, with three
// rotations per ring. The seed is fixed, so the result is deterministic.
func monthHistory(t *testing.T) *history {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	end := startTime.Add(30 * day)
	h := newHistory(end, lifecycle.RingConfig{Name: rings[0], Policy: policy}, lifecycle.RingConfig{Name: rings[1], Policy: policy})
	replicas := []string{"signet-0", "signet-1"}
	for _, replica := range replicas {
		h.add(startTime.Add(time.Minute), replica, audit.Record{Event: audit.EventStart, Build: "v1.0.0"})
	}
	i := 0
	for at := startTime.Add(5 * time.Minute); at.Before(end); at = at.Add(7 * time.Minute) {
		replica := replicas[i%2]
		i++
		tokens := 1 + random.IntN(3)
		if at.Hour() > 7 && at.Hour() < 20 { // busier during the day
			tokens += 4
		}
		for range tokens {
			h.signRandomToken(at, replica, random)
		}
		h.addRandomEvent(at, replica, random)
	}
	h.addKeyRequests()
	return h
}

// signRandomToken adds the records for one random token. On average, two thirds of the
// tokens are signed by the first ring, one in 30 has a hostile client ID, and one in 400
// has an unknown outcome.
func (h *history) signRandomToken(at time.Time, replica string, random *rand.Rand) {
	ring := rings[0]
	if random.IntN(3) == 0 {
		ring = rings[1]
	}
	clients := []string{"orders", "billing", "login", "reports", "mobile-backend-for-frontend-europe-west", "search"}
	client := clients[min(random.IntN(6), random.IntN(6))] // biased toward the first clients
	if random.IntN(30) == 0 {
		client = hostileNames[random.IntN(len(hostileNames))]
	}
	outcome := audit.OutcomeIssued
	if random.IntN(400) == 0 {
		outcome = audit.OutcomeUnknown
	}
	rotations := int(at.Sub(startTime) / policy.RotationPeriod)
	h.sign(at, replica, audit.Record{
		Event: audit.EventToken, ClientID: client, Grant: []string{"client_credentials", "refresh_token", "issue"}[random.IntN(3)],
		Audience: []string{"https://" + client + ".example.com"}, Ring: ring, KeyVersion: firstVersion + rotations,
	}, outcome)
}

// addRandomEvent occasionally adds a rejection, security event, revocation or canary.
func (h *history) addRandomEvent(at time.Time, replica string, random *rand.Rand) {
	switch random.IntN(40) {
	case 0, 1, 2, 3:
		h.add(at, replica, audit.Record{Event: audit.EventRejected, ClientID: "orders", Endpoint: "token", Code: "invalid_scope", Reason: "not allowed"})
	case 4:
		h.add(at, replica, audit.Record{Event: audit.EventAuthenticationFailed, ClientID: hostileNames[random.IntN(len(hostileNames))], Code: "invalid_client", Count: 1 + random.IntN(900)})
	case 5:
		h.sign(at, replica, audit.Record{Event: audit.EventCanary, Ring: rings[0], KeyVersion: firstVersion}, audit.OutcomeIssued)
	case 6:
		if random.IntN(9) == 0 {
			h.add(at, replica, audit.Record{Event: audit.EventRefresh, Kind: "reuse", SID: "c2Vzc2lvbi1vbmUtdHdv", ClientID: "login", Generation: 7, Presented: 4})
		}
	case 7:
		if random.IntN(5) == 0 {
			h.add(at, replica, audit.Record{Event: audit.EventRevoked, ClientID: "login", Subject: "user:" + hostileNames[random.IntN(len(hostileNames))], Count: 3})
		}
	case 8:
		h.add(at, replica, audit.Record{Event: audit.EventRefresh, Kind: "grace", SID: "c2Vzc2lvbi1vbmUtdHdv", ClientID: "login"})
	}
}

type versions = map[string]transit.KeyVersionData

// firstVersion is the key version that is active at the start of the month.
const firstVersion = 3

// addKeyRequests rotates each key on days 9, 19 and 29. Except in the last rotation, the
// old version is deactivated a day later and retired an hour after that.
func (h *history) addKeyRequests() {
	for i, key := range rings {
		id := func(step string, version int) string { return fmt.Sprintf("%s-%d-%d", step, i, version) }
		state := transit.KeyData{
			Ring: lifecycle.Ring{Latest: firstVersion, MinDecryption: firstVersion, MinEncryption: firstVersion},
			Keys: versions{strconv.Itoa(firstVersion): {CreationTime: startTime.Add(-day)}},
		}

		for rotation := 1; rotation <= 3; rotation++ {
			version := firstVersion + rotation
			created := startTime.Add(time.Duration(rotation)*policy.RotationPeriod - day)
			state.Latest = version
			state.Keys = maps.Clone(state.Keys) // don't modify the map held by earlier requests
			state.Keys[strconv.Itoa(version)] = transit.KeyVersionData{CreationTime: created}
			h.addKeyRequest(created, key, keychange.Rotate, state, id("rotate", version))
			if rotation == 3 { // the month ends before the old version is deactivated
				break
			}
			state.MinEncryption = version
			h.addKeyRequest(created.Add(day), key, keychange.Configure, state, id("deactivate", version))
			state.MinDecryption = version
			state.Keys = versions{strconv.Itoa(version): {CreationTime: created}} // Vault omits versions below min_decryption_version
			h.addKeyRequest(created.Add(day+hour), key, keychange.Configure, state, id("retire", version))
		}
	}

	h.Finish(&vaultlog.Stats{Span: logscan.Span{From: startTime, To: startTime.Add(30 * day)}}, &records.Summary{})
}

func (h *history) addKeyRequest(at time.Time, key string, action keychange.Action, state transit.KeyData, id string) {
	h.AddKeyRequest(&keychange.Request{
		Time: at, Key: key, Action: action, State: &state, RequestID: id,
		Set: []string{"min_encryption_version"}, // only matters for Configure, which must set something
		Principal: vaultlog.Principal{
			DisplayName: "approle", EntityID: "0b5f4c1e-6a44-4f0f-9a9c-4e4b7e3a2d10", RemoteAddress: "10.0.0.7",
			Accessor: "hmac-sha256:017d62543c6d89543500158e7fc713db5dcd6510bf87bed4843735bcb06a9655",
		},
	})
}
