package reconcile

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"
	"unique"

	"signet/audit"
	"signet/auditor/records"
	"signet/clients"
)

// revokedSessions detects tokens issued for revoked sessions. Such tokens appear if a Redis
// failover loses a revocation, or if an attacker restores the session in Redis.
type revokedSessions struct {
	cfg      *Config
	replicas *replicas
	findings *findings

	// A few months have millions of revocations, so the keys are hashes. Collisions are not
	// handled: the seed is random, so no one can cause one, and another run would not repeat it.
	seed    maphash.Seed
	bySID   map[uint64]revocation
	byOwner map[uint64]*ownerRevocation // revocations of all sessions of a user or client
	// newerSessions holds the sessions that started after an ownerRevocation, by owner and sid.
	// Each revocation is zero until that session is revoked too.
	newerSessions map[uint64]*revocation
	// Clocks differ, so a login can be read before an earlier revocation, or after its own refresh.
	logins        []login                 // the last maxLogins
	awaitingLogin map[uint64][]*lateToken // tokens whose sessions seem revoked with their owner, by sid

	maxRevocations, maxUndelivered int // these bound memory
	skipped                        int // number of records beyond those limits

	lateTokens map[string]*lateToken // tokens issued after a revocation, by jti
	// undelivered holds tokens that were signed but not returned to the client. The record
	// of the failed delivery may precede or follow the batch's outcome. That record must be
	// in the same hash chain as the token's intent record, so that a forged chain cannot
	// make a token look legitimate.
	undelivered map[undeliveredToken]bool
}

type undeliveredToken struct {
	chain int
	jti   string
}

type revocation struct {
	micros int64
	cause  unique.Handle[string] // such as "by signet sessions revoke"
}

func (r revocation) at() time.Time { return time.UnixMicro(r.micros) }

// A sessionOwner is a user, a client, or a user of one client.
type sessionOwner struct{ subject, client string }

// A login is the first token of a session.
type login struct {
	owners   [3]uint64 // see ownersOf
	sid, seq uint64
	chain    int
	at       time.Time
}

// maxLogins covers the default Margin at 800 logins per second. Each revocation of an owner's
// sessions searches that many.
const maxLogins = 1 << 13

// An ownerRevocation is the first revocation of all of an owner's sessions.
type ownerRevocation struct {
	revocation

	next *revocation // shared by the sessions that started since the latest revocation, or nil
}

// revokeAgain applies a later revocation of all of the owner's sessions. Sessions that were
// already revoked keep their original revocation time. Otherwise, a forged record could
// hide a token by moving the revocation to within Margin of the token's issuance.
func (o *ownerRevocation) revokeAgain(rev revocation) {
	if o.next != nil {
		*o.next = rev
		o.next = nil
	}
}

// A lateToken is a token that was recorded after its session was revoked.
type lateToken struct {
	sid        string
	chain      int // see [records.Record.Chain]
	revocation revocation
	// excusableSince is the earliest possible time of a record that would make the token
	// legitimate. Such a record would show that the session began after the revocation. If
	// only this session was revoked, the record would instead show that the token was not
	// delivered.
	excusableSince time.Time
	excused        bool    // the session began after the revocation
	finding        Finding // reported if the token was issued and delivered
}

func newRevokedSessions(cfg *Config, replicas *replicas, results *findings) *revokedSessions {
	return &revokedSessions{
		cfg:            cfg,
		replicas:       replicas,
		findings:       results,
		seed:           maphash.MakeSeed(),
		bySID:          map[uint64]revocation{},
		byOwner:        map[uint64]*ownerRevocation{},
		newerSessions:  map[uint64]*revocation{},
		awaitingLogin:  map[uint64][]*lateToken{},
		maxRevocations: 1 << 24,
		maxUndelivered: 1 << 20,
		lateTokens:     map[string]*lateToken{},
		undelivered:    map[undeliveredToken]bool{},
	}
}

// addEvent adds a revocation or an undelivered token, and ignores other records.
func (s *revokedSessions) addEvent(r *records.Record) {
	undelivered := r.Event == audit.EventUndelivered
	cause := revocationCause(r)
	switch {
	case undelivered && len(s.undelivered) < s.maxUndelivered:
		s.undelivered[undeliveredToken{chain: r.Chain, jti: string(r.JTI)}] = true
	case cause != "" && len(s.bySID)+len(s.byOwner) < s.maxRevocations:
		s.addRevocation(r, revocation{micros: r.Time.UnixMicro(), cause: unique.Make(cause)})
	case undelivered || cause != "":
		s.skipped++
	}
}

func (s *revokedSessions) addRevocation(r *records.Record, rev revocation) {
	owner := sessionOwner{subject: string(r.Subject), client: string(r.Owner)}
	sid, ownerID := maphash.Bytes(s.seed, r.SID), maphash.Comparable(s.seed, owner)
	_, revoked := s.bySID[sid]
	switch {
	case revoked: // only the first revocation matters; see revokeAgain
	case len(r.SID) > 0:
		s.bySID[sid] = rev
	case owner == sessionOwner{}:
	case s.byOwner[ownerID] != nil:
		s.byOwner[ownerID].revokeAgain(rev)
		s.spareLogins(r, ownerID)
	default:
		s.byOwner[ownerID] = &ownerRevocation{revocation: rev}
		s.spareLogins(r, ownerID)
	}
}

// spareLogins exempts the sessions that may have started after the revocation r. Within a chain,
// the sequence numbers decide. Between chains, the times do, if they differ by more than Margin.
func (s *revokedSessions) spareLogins(r *records.Record, ownerID uint64) {
	for i := range s.logins {
		l := &s.logins[i]
		if !slices.Contains(l.owners[:], ownerID) {
			continue
		}
		earlierInChain := l.chain == r.Chain && l.seq < r.Seq
		if earlierInChain || r.Time.Sub(l.at) > s.cfg.Margin {
			*l = login{} // no further revocation may spare it
			continue
		}
		s.addNewer(ownerID, l.sid)
	}
}

// addNewer notes that a session started after all revocations of its owner so far.
func (s *revokedSessions) addNewer(ownerID, sid uint64) {
	if o := s.byOwner[ownerID]; o != nil {
		o.next = cmp.Or(o.next, &revocation{})
		s.newerSessions[maphash.Comparable(s.seed, [2]uint64{ownerID, sid})] = o.next
	}
}

// revocationCause returns a phrase that describes how r revoked sessions, or "" if it did
// not revoke any. Records with a Reason are ignored, because their revocation may have
// failed.
func revocationCause(r *records.Record) string {
	onlyOneToken := r.Event == audit.EventRevoked && len(r.JTI) > 0
	if len(r.Reason) > 0 || onlyOneToken {
		return ""
	}
	return r.RevocationCause()
}

// addIntent checks an intent record. It returns a lateToken if the token's session was
// already revoked, and nil otherwise.
func (s *revokedSessions) addIntent(r *records.Record) *lateToken {
	if len(r.SID) == 0 {
		return nil
	}
	if beginsSession(r) {
		s.addLogin(r)
	}

	sid := maphash.Bytes(s.seed, r.SID)
	rev, revoked := s.bySID[sid]
	byOwner := !revoked && len(s.byOwner) > 0 && string(r.Grant) == string(clients.GrantRefreshToken)
	if byOwner {
		rev, revoked = s.revokedWithOwner(r, sid)
	}
	if !revoked || !r.Time.After(rev.at().Add(s.cfg.Margin)) { // a token issued within Margin of the revocation is legitimate
		return nil
	}

	t := &lateToken{
		sid:            string(r.SID),
		chain:          r.Chain,
		revocation:     rev,
		excusableSince: r.Time,
		finding: Finding{
			Kind:     EndedSession,
			Time:     r.Time,
			Record:   r.String(),
			Replica:  string(r.Replica),
			Seq:      r.Seq,
			JTI:      string(r.JTI),
			ClientID: string(r.ClientID),
		},
	}

	if byOwner {
		t.excusableSince = rev.at()
		s.awaitingLogin[sid] = append(s.awaitingLogin[sid], t)
	}
	return t
}

// ownersOf returns the keys in byOwner that apply to the token's session.
func (s *revokedSessions) ownersOf(r *records.Record) (ids [3]uint64) {
	subject, client := string(r.Subject), string(r.ClientID)
	for i, owner := range [...]sessionOwner{{subject: subject, client: client}, {subject: subject}, {client: client}} {
		ids[i] = maphash.Comparable(s.seed, owner)
	}
	return ids
}

// beginsSession reports whether r is the intent record of a session's first token, which either has
// the grant type "issue" or names an external issuer.
func beginsSession(r *records.Record) bool {
	return len(r.SID) > 0 && (string(r.Grant) == string(clients.GrantIssue) || len(r.FromIssuer) > 0)
}

// addLogin adds the first token of a session. It excuses the session's refreshes that another clock
// dated slightly earlier.
func (s *revokedSessions) addLogin(r *records.Record) {
	l := login{owners: s.ownersOf(r), sid: maphash.Bytes(s.seed, r.SID), seq: r.Seq, chain: r.Chain, at: r.Time}
	s.logins = append(s.logins[max(0, len(s.logins)+1-maxLogins):], l)
	for _, ownerID := range l.owners {
		s.addNewer(ownerID, l.sid)
	}
	for _, t := range s.awaitingLogin[l.sid] {
		earlierInChain := t.chain == l.chain && t.finding.Seq < l.seq
		t.excused = !earlierInChain && l.at.Sub(t.finding.Time) <= s.cfg.Margin
	}
	delete(s.awaitingLogin, l.sid)
}

// revokedWithOwner reports whether the token's session was revoked together with all other
// sessions of its user or client.
func (s *revokedSessions) revokedWithOwner(r *records.Record, sid uint64) (rev revocation, revoked bool) {
	for _, ownerID := range s.ownersOf(r) {
		ownerRev := s.byOwner[ownerID]
		if ownerRev == nil {
			continue
		}
		session := maphash.Comparable(s.seed, [2]uint64{ownerID, sid})
		if rev := *cmp.Or(s.newerSessions[session], &ownerRev.revocation); rev != (revocation{}) {
			return rev, true
		}
	}
	return revocation{}, false
}

// addIssued marks a late token as issued. A later record may still show that it was undelivered.
func (s *revokedSessions) addIssued(t *lateToken) {
	if t != nil {
		s.lateTokens[t.finding.JTI] = t
	}
}

// finish reports the late tokens. A skipped record makes the result inconclusive.
func (s *revokedSessions) finish() {
	s.report(s.cfg.inPeriod)
	// The previous day's run may have lacked a revocation; see [Summary.OutOfPeriod].
	s.report(func(at time.Time) bool { return at.Before(s.cfg.Since) && s.cfg.Since.Sub(at) <= 24*time.Hour })
	if s.skipped > 0 {
		s.findings.add(&Finding{
			Kind:        NotEvaluated,
			Count:       s.skipped,
			Facts:       "revocations_overflow",
			Description: "some session revocations were skipped because there are too many to track, so tokens issued for revoked sessions may go undetected; provide files that cover a shorter period",
		})
	}
}

// report adds one finding per revocation cause for the tokens of the selected times. It skips a
// token if records that could make it legitimate are missing.
func (s *revokedSessions) report(selected func(time.Time) bool) {
	byCause := map[string]*Finding{}
	sessions := map[string]map[string]bool{} // sids, by cause
	tokens := slices.SortedFunc(maps.Values(s.lateTokens), func(a, b *lateToken) int {
		return cmp.Or(a.finding.Time.Compare(b.finding.Time), strings.Compare(a.finding.JTI, b.finding.JTI))
	})

	for _, t := range tokens {
		undelivered := s.undelivered[undeliveredToken{chain: t.chain, jti: t.finding.JTI}]
		if undelivered || t.excused || !selected(t.finding.Time) || s.replicas.anyMissing(t.excusableSince, t.finding.Time) {
			continue
		}

		cause := t.revocation.cause.Value()
		f := byCause[cause]
		if f == nil {
			f = &t.finding
			f.Description = fmt.Sprintf("access tokens were issued for revoked sessions; the first token was issued %s after its session was revoked %s",
				t.finding.Time.Sub(t.revocation.at()).Round(time.Second), cause)
			byCause[cause] = f
			sessions[cause] = map[string]bool{}
		}

		sessions[cause][t.sid] = true
		f.Last = t.finding.Time
		f.Sessions = len(sessions[cause])
	}

	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		s.findings.add(byCause[cause])
	}
}
