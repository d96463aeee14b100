package reconcile

import (
	"cmp"
	"context"
	"hash/maphash"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// The signatures type evaluates the signatures made with Signet's keys. A batch of intent
// records and its Vault request can arrive in either order, so evaluation waits for both.
type signatures struct {
	cfg       *Config
	keys      map[string]*Key
	hashes    *hashCache
	profile   *logProfile
	replicas  *replicas
	findings  *findings
	sightings map[string]*Sighting

	// These checks evaluate further aspects of a batch or a pair.
	sessions   *revokedSessions
	identities *identities
	anchors    *anchors
	heads      *heads
	versions   *hashedVersions
	salts      *saltChanges

	seed       maphash.Seed
	open       records.Batches[batch] // batches that are waiting for their outcome
	unmatched  unmatchedEntries
	inFlight   logscan.RecentSet // request ID hashes; see addInFlight
	weakPairs  []weakPair
	ambiguous  []*signRequest // see evaluateAmbiguous
	uncompared []*signRequest // see evaluateUncompared
	buffers    lineBuffers
	traits     sharedTraits

	counts           SignatureCounts
	paired           int       // number of batches paired with a request
	hashed           bool      // true if a batch in the period was paired without comparing its inputs
	firstSignedAt    time.Time // time of the first signature, or zero
	afterLog         int       // tokens issued well after the end of the audit log
	orphanedOutcomes int       // number of outcomes whose intent records are in older files
	uncheckedInputs  int       // number of key derivations whose input Vault did not hash

	notCovered logscan.Span // times of the tokens in counts.NotCovered
	unlogged   int          // see [Summary.Unlogged]
}

// A signRequest is a request for Vault to sign with one of Signet's keys.
type signRequest struct {
	loggedRequest

	id            uint64 // hash of ID
	numInputs     int    // including those that Vault rejected
	numSignatures int
	version       int // key version; zero if absent or hashed
	versionText   string
	logged        []loggedValues
	fileEnd       time.Time  // see [vaultlog.Entry.FileEnd]
	head          audit.Hash // see [head]
	hasReference  bool       // of any item
	isBatch       bool       // see [vaultlog.Entry.IsBatch]
	recorded      bool       // see [heads.addRecorded]
	settled       bool       // head is the hash of a provided record
	reported      bool       // the request is a finding already, because no record explains it
	// atStart is set if the request's last intent record may precede the provided records. It
	// is the later record that explains the request: its outcome, or another attempt.
	atStart      records.Link
	otherAttempt bool // see [lostBatch.mayLackAttempt]
}

// likeReplica reports whether r has the form of a replica's request for tokens, or the log does not
// show its form. Even a replica with the wrong identity sends references.
func (r *signRequest) likeReplica() bool { return r.hasReference || r.hasHead() || r.LacksInputs }

func byTime(a, b *signRequest) int { return a.Time.Compare(b.Time) }

// loggedValues holds a request's values as they were logged by one audit device.
type loggedValues struct {
	salt       salt
	hashed     bool     // see [vaultlog.Entry.InputsHashed]
	input      string   // first signing input
	inputs     uint64   // sum of the hashes of all signing inputs
	references []uint64 // hashed with anchors.seed
}

// values returns the request's logged values, preferring those from an audit device that
// did not hash them.
func (r *signRequest) values() *loggedValues {
	for i := range r.logged {
		if !r.logged[i].hashed {
			return &r.logged[i]
		}
	}
	return &r.logged[0]
}

// isSigningRequest reports whether e is a signing request of the form that Signet sends.
func (s *signatures) isSigningRequest(e *vaultlog.Entry) bool {
	k := s.keys[e.Key]
	if k == nil || e.Mount != "" || e.Rest != "" || len(e.Items) == 0 {
		return false
	}
	return (k.HMAC && e.Verb == "hmac") || (!k.HMAC && e.Verb == "sign")
}

func (s *signatures) addRequest(e *vaultlog.Entry) {
	id := maphash.String(s.seed, e.ID)
	values := s.valuesOf(e)
	if e.Duplicate { // another audit device may have logged the values unhashed
		if pending := s.unmatched.request(id); pending != nil {
			pending.logged = append(pending.logged, values)
		}
		s.anchors.addValues(id, values)
		s.salts.addDuplicate(e, id, values.salt)
		return
	}

	r := s.newRequest(e, id, values)
	if r.numSignatures == 0 {
		return
	}

	s.heads.expect(r)
	if b := s.unmatched.batches.Get(id); b != nil {
		s.evaluatePair(r, b)
		s.unmatched.batches.Delete(id)
		return
	}

	s.unmatched.early.claim(id)
	s.unmatched.requests.Set(id, r) // a request is seen twice if its response is very late
}

// addInFlight adds a request that still awaits its response at the end of the log. Its intent
// records are older, so they can lie just outside the margin that excuses the request.
func (s *signatures) addInFlight(e *vaultlog.Entry) { s.inFlight.Add(maphash.String(s.seed, e.ID)) }

// addBatch adds a batch whose outcome is known or will never arrive.
func (s *signatures) addBatch(b *batch) {
	lines := b.inputLines
	b.inputLines = nil
	defer s.buffers.put(lines)

	id := maphash.String(s.seed, b.requestID)
	r := s.unmatched.request(id)
	s.buffers.put(b.head.close(r))

	if b.requestID == "" {
		b.replica.lostAtStart = b.replica.lostAtStart || b.startsInOlderFile
		if s.unmatched.keepLost(b, lines) {
			s.heads.addUnpaired(b.head)
		}
		return
	}

	if r != nil {
		s.evaluatePair(r, b)
		s.unmatched.requests.Delete(id)
		return
	}
	s.unmatched.keepBatch(id, b)
}

// expire bounds memory use by processing entries that have waited too long. The now
// argument is the time up to which both logs have been read.
func (s *signatures) expire(ctx context.Context, now time.Time) {
	s.unmatched.expire(now)
	s.anchors.flush(ctx, now.Add(-time.Minute), false)
}

func (s *signatures) valuesOf(e *vaultlog.Entry) loggedValues {
	values := loggedValues{salt: saltOf(e), hashed: e.InputsHashed(), input: string(e.Items[0].Input)}
	for i := range e.Items {
		values.inputs += maphash.Bytes(s.seed, e.Items[i].Input)
		values.references = append(values.references, maphash.Bytes(s.anchors.seed, e.Items[i].Reference))
	}
	return values
}

func (s *signatures) newRequest(e *vaultlog.Entry, id uint64, values loggedValues) *signRequest {
	r := &signRequest{
		loggedRequest: s.traits.requestOf(e),
		id:            id,
		numInputs:     len(e.Items),
		numSignatures: countSignatures(e),
		version:       logscan.Text(e.KeyVersion).Int(),
		versionText:   intern(string(e.KeyVersion)),
		logged:        []loggedValues{values},
		fileEnd:       e.FileEnd,
		head:          audit.FindHead(e.Headers),
		isBatch:       e.IsBatch,
	}
	for i := range e.Items {
		r.version = cmp.Or(e.Items[i].KeyVersion, r.version) // zero for a failed item
		r.hasReference = r.hasReference || e.Items[i].Reference != nil
	}
	return r
}

// countSignatures returns the number of signatures that Vault made or may have made for e.
func countSignatures(e *vaultlog.Entry) (n int) {
	for i := range e.Items {
		if e.Items[i].Signed || !e.HasResponse {
			n++
		}
	}
	return n
}
