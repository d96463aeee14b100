package report

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/records"
	"signet/refresh"
)

// Dimension names, as they appear in JSON and CSV.
const (
	// The token dimensions count only tokens that were issued. In TokensByAudience, a token
	// is counted once for each of its audiences.
	TokensByClient     = "tokens_by_client"
	TokensByAudience   = "tokens_by_audience"    //nolint:gosec // G101: not a credential
	TokensByRing       = "tokens_by_ring"        //nolint:gosec // G101: not a credential
	TokensByKeyVersion = "tokens_by_key_version" //nolint:gosec // G101: not a credential
	TokensByGrant      = "tokens_by_grant"

	// TokensWithoutOutcome counts, by client, the tokens that may have been issued; see [NoOutcome].
	TokensWithoutOutcome = "tokens_without_outcome_by_client"

	// Each value of these two dimensions is an [audit.Outcome] or [NoOutcome].
	IntentRecords = "declarations"
	Canaries      = "canaries"

	// During a burst of rejections, a replica aggregates them into a single record that has
	// no client ID. RejectedByClient counts those rejections under "(none)".
	RejectedByCode   = "refused_by_code"
	RejectedByClient = "refused_by_client"

	AuthenticationFailedByCode = "authentication_failed_by_code"
	// The values of this dimension are the unverified client IDs that callers sent.
	AuthenticationFailedByClient = "authentication_failed_by_client"

	Refresh         = "refresh"        // unusual refresh token events, by kind
	Revoked         = "revoked"        // revocations, by target: token, session, subject or client
	SessionsRevoked = "sessions_ended" // revoked sessions, by revocation target
	Undelivered     = "withheld"       // signed but undelivered tokens, by reason
	LostRecords     = "lost_records"   // records that could not be written, by replica
	Processes       = "processes"      // process events: "started", "stopped" or "torn" (crashed in mid-write)
	RingsSeen       = "rings_seen"     // ring changes observed by replicas, by kind
	ClientsFile     = "clients_file"   // attempts to load the client configuration: "loaded" or "refused"
	Commands        = "commands"       // CLI commands that made or attempted changes, by name
	KeyRequests     = "key_requests"   // key changes in the audit log, by kind
	Rotations       = "rotations"      // key rotations, by principal
	Emergencies     = "emergencies"    // versions retired while their tokens may have been valid, by key
)

// NoOutcome is the value under which intent records are counted if they have no outcome
// record. This happens if the process crashed, the provided records end too early, or the
// outcome was moved before its intent records.
const NoOutcome = "none"

var dimensionOrder = []string{
	TokensByClient, TokensByAudience, TokensByRing, TokensByKeyVersion, TokensByGrant, TokensWithoutOutcome, IntentRecords, Canaries,
	RejectedByCode, RejectedByClient, AuthenticationFailedByCode, AuthenticationFailedByClient,
	Refresh, Revoked, SessionsRevoked, Undelivered, LostRecords, Processes, RingsSeen, ClientsFile, Commands, KeyRequests, Rotations, Emergencies,
}

// fixedDimensions holds the dimensions that have a small, fixed set of values. They are
// always listed in full.
var fixedDimensions = map[string]bool{IntentRecords: true, Canaries: true, Refresh: true, Revoked: true, KeyRequests: true, RingsSeen: true}

type version struct {
	ring   string
	number int
}

// maxVersions bounds the number of key versions tracked.
const maxVersions = 1 << 14

// AddRecord adds an issuance record. The chain argument identifies the record's hash chain;
// see [records.Record.Chain].
func (c *Collector) AddRecord(r *audit.Record, chain int) {
	c.addToCoverage(r)
	c.addKID(r)
	c.clients.observe(r, c.inPeriod(r.Time))
	if c.inPeriod(r.Time) {
		c.revoked.observe(r)
	}

	switch r.Event { //nolint:exhaustive // countEvent handles other events
	case audit.EventToken, audit.EventCanary:
		c.expire(r.Time)
		intents, _ := c.open.AddIntent(chain, r.Batch, r.Time)
		*intents = append(*intents, *r)
		c.reuses.addIntent(r)
	case audit.EventBatch:
		c.settle(r, chain)
	default:
		if r.Event == audit.EventUndelivered {
			c.reuses.forget(r)
		}
		if c.inPeriod(r.Time) {
			c.countEvent(r)
		}
	}
}

func (c *Collector) countEvent(r *audit.Record) {
	inc := func(dimension, value string) { c.count(dimension, value, r.Time, 1) }
	numEvents := uint64(max(1, r.Count)) // a record may aggregate several events

	switch r.Event { //nolint:exhaustive // AddRecord handles other events
	case audit.EventStart, audit.EventStop:
		c.countProcess(r)
	case audit.EventUndelivered:
		inc(Undelivered, r.Reason)
		c.addEvent(r, "withheld")
	case audit.EventRejected:
		c.count(RejectedByCode, r.Code, r.Time, numEvents)
		c.count(RejectedByClient, r.ClientID, r.Time, numEvents)
	case audit.EventAuthenticationFailed:
		c.count(AuthenticationFailedByCode, r.Code, r.Time, numEvents)
		c.count(AuthenticationFailedByClient, r.ClientID, r.Time, numEvents)
	case audit.EventRevoked:
		target := c.countRevocation(r)
		c.addEvent(r, "revoked "+target)
	case audit.EventCommand:
		inc(Commands, r.Kind)
		if r.Reason != "" {
			c.failedCommands++
		}
		if r.SID+r.Subject+r.Owner != "" { // the command revoked sessions
			c.countRevocation(r)
		}
		c.addEvent(r, commandPrefix+r.Kind)
	case audit.EventRefresh:
		inc(Refresh, r.Kind)
		if isLateRetry(r) {
			c.countLateRetry(r)
		} else if r.Kind == string(refresh.EventReuse) {
			c.reuses.add(r)
		}
		if IsSecurityEvent(r.Kind) {
			c.addEvent(r, refreshPrefix+r.Kind)
		}
	case audit.EventKeys:
		inc(RingsSeen, r.Kind)
		if !routineRingEvents[r.Kind] {
			c.addEvent(r, "key ring "+r.Kind)
		}
	case audit.EventClients:
		inc(ClientsFile, r.Kind)
	case audit.EventLost:
		c.count(LostRecords, r.Replica, r.Time, numEvents)
		c.addEvent(r, "records lost")
	}
}

// settle counts the intent records that belong to the outcome record r.
func (c *Collector) settle(r *audit.Record, chain int) {
	intents, ok := c.open.Settle(chain, r.Batch)
	if !ok {
		c.orphanBatches++
	}
	for i := range intents {
		intent := &intents[i]
		outcome := cmp.Or(records.OutcomeOf(r.Outcome, r.Outcomes, intent.Seq-r.Batch), NoOutcome)
		if outcome != audit.OutcomeIssued {
			c.reuses.forget(intent)
		}
		c.countIntent(intent, outcome)
	}
}

func (c *Collector) expire(now time.Time) {
	for intents := range c.open.Expire(now) {
		for i := range intents {
			c.countIntent(&intents[i], NoOutcome)
		}
	}
}

func (c *Collector) countIntent(r *audit.Record, outcome audit.Outcome) {
	if !c.inPeriod(r.Time) {
		return
	}

	inc := func(dimension, value string) { c.count(dimension, value, r.Time, 1) }
	if r.Event == audit.EventCanary {
		inc(Canaries, string(outcome))
		if outcome != audit.OutcomeIssued && outcome != NoOutcome {
			c.addFailedCanary(r)
		}
		return
	}

	inc(IntentRecords, string(outcome))
	if outcome == NoOutcome {
		inc(TokensWithoutOutcome, r.ClientID)
	}
	if outcome != audit.OutcomeIssued {
		return
	}

	inc(TokensByClient, r.ClientID)
	inc(TokensByGrant, r.Grant)
	inc(TokensByRing, r.Ring)
	inc(TokensByKeyVersion, r.Ring+" v"+strconv.Itoa(r.KeyVersion))
	for _, a := range r.Audience {
		inc(TokensByAudience, a)
	}
	if len(r.Audience) == 0 {
		inc(TokensByAudience, none)
	}
	c.recordSigned(version{r.Ring, r.KeyVersion}, r.Time)
}

func (c *Collector) recordSigned(v version, at time.Time) {
	last, known := c.lastSigned[v]
	hasRoom := known || len(c.lastSigned) < maxVersions
	if hasRoom && at.After(last) {
		c.lastSigned[v] = at
	}
}

// securityEvents holds the kinds of refresh token events that need review. The other kinds
// are caused by lost responses and lost writes.
var securityEvents = map[refresh.EventKind]bool{
	refresh.EventReuse:         true,
	refresh.EventTampered:      true,
	refresh.EventRolledBack:    true,
	refresh.EventForeignClient: true,
}

// IsSecurityEvent reports whether the given kind of refresh token event, which is a value
// of the [Refresh] dimension, needs review.
func IsSecurityEvent(kind string) bool { return securityEvents[refresh.EventKind(kind)] }

// routineRingEvents holds the kinds of [audit.EventKeys] records that occur in every
// rotation. All other kinds are treated as alarms.
var routineRingEvents = map[string]bool{"published": true, "signing": true, ringRetired: true}

const ringRetired = "retired"

// countProcess counts process starts and stops. It ignores CLI commands, because every
// command runs as a separate process.
func (c *Collector) countProcess(r *audit.Record) {
	if strings.HasSuffix(r.Replica, audit.CommandsSuffix) {
		return
	}
	if r.Event == audit.EventStop {
		c.count(Processes, "stopped", r.Time, 1)
		return
	}
	c.count(Processes, "started", r.Time, 1)
	if r.Torn > 0 { // the previous process crashed while writing a record
		c.count(Processes, "torn", r.Time, 1)
	}
}

// Revocation targets. When a client revokes one of these, the event is a routine logout;
// see [Event.Logout].
const (
	revokedToken   = "token"
	revokedSession = "session"
	revokedSubject = "subject" // the user logged out everywhere
)

// countRevocation counts a revocation and returns its target. If the record names more than
// one possible target, such as a session and its subject, the most specific one is used.
func (c *Collector) countRevocation(r *audit.Record) string {
	target := none
	switch {
	case r.JTI != "":
		target = revokedToken
	case r.SID != "":
		target = revokedSession
	case r.Subject != "":
		target = revokedSubject
	case r.Owner != "":
		target = "client"
	}

	c.count(Revoked, target, r.Time, 1)
	if r.Reason != "" {
		c.failedRevocations++
	}
	if r.Count > 0 {
		c.count(SessionsRevoked, target, r.Time, uint64(r.Count))
	}
	return target
}
