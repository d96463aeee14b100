package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/auditor/keychange"
	"signet/auditor/vaultlog"
	"signet/vaultkeys/transit"
)

// keyRequests evaluates transit key requests other than Signet's signing requests
// (https://developer.hashicorp.com/vault/api-docs/secret/transit).
type keyRequests struct {
	keys      map[string]*Key
	findings  *findings
	operators *operatorActions
	copies    *copies
	exposures *exposures

	logged map[string]*loggedKey
}

// A loggedKey holds what the audit log shows about one of Signet's keys.
type loggedKey struct {
	history   keychange.History
	last      *transit.KeyData // latest state; nil until a response shows it
	firstSeen time.Time        // when a response first showed that state
	emptyRead bool             // the response to a read was logged without data

	// rollback is a pending finding, set if the latest read showed an older state than the
	// previous one. A later read may reveal that the older state came from a lagging Vault
	// node.
	rollback *Finding
	// newerStateAge is how long the newer state had been visible before the apparent
	// rollback. If it is less than the clock skew, a clock adjustment could explain why the
	// responses appear out of order.
	newerStateAge time.Duration
	// configChange is a pending finding for a settings change whose response omitted the
	// key's state. The next read confirms or dismisses it.
	configChange *Finding
	// unshown is the finding for that change if no read shows its result before the key changes
	// again or the log ends.
	unshown *Finding
}

func (k *keyRequests) evaluate(e *vaultlog.Entry) {
	if e.Duplicate || slices.Contains([]string{"verify", "random", "hash", "wrapping_key", "cache-config", "config"}, e.Verb) {
		return // these requests use no key, or use one only to verify
	}

	r, keyRequest := keychange.FromEntry(e)
	if r.Key == "" {
		r.Key = k.ownKeyIn(e.Rest)
	}

	ownKey := k.keys[r.Key]
	mayBeOwnKey := ownKey != nil || (r.Key == "" && r.Action == keychange.Restore) // a restore request need not name the key
	unknownPath := r.Action == keychange.Configure && e.Rest != "config"
	switch {
	case e.Mount != "" || (r.Key != "" && ownKey == nil):
		k.copies.evaluate(e, &r)
	case !mayBeOwnKey:
	case ownKey != nil && ownKey.Imported && r.Action == keychange.Import:
		k.operators.add(e, "imported the key "+r.Key)
	case deletesFormerRing(k.keys, e):
		k.operators.add(e, describeDeletion(&r))
	case keyRequest && !unknownPath:
		k.evaluateChange(e, &r)
	case !isRead(e):
		description := "a key was used for " + e.Verb + " operations that Signet never performs and that Signet's policy does not allow"
		if signing := e.Verb == "sign" || e.Verb == "hmac"; signing && len(e.Items) == 0 {
			description = "a key was used for " + e.Verb + " operations, but the log does not show what was signed"
		}
		f := newFinding(OtherPath, e, description)
		f.Key = r.Key
		k.findings.add(f)
	}
}

// ownKeyIn returns the first path segment that names one of Signet's keys, or "" if none
// does. It checks every segment because the key does not always come first. For example,
// byok-export/OTHER-KEY/KEY exports the second key.
func (k *keyRequests) ownKeyIn(path string) string {
	for part := range strings.SplitSeq(path, "/") {
		if k.keys[part] != nil {
			return part
		}
	}
	return ""
}

func (k *keyRequests) evaluateChange(e *vaultlog.Entry, r *keychange.Request) {
	key := k.logged[r.Key]
	if key == nil {
		key = &loggedKey{}
		k.logged[r.Key] = key
	}

	if r.Action == keychange.Read {
		k.evaluateRead(e, r, key)
		return
	}

	k.evaluateWithoutState(e, r, key)
	// A logged read may show the result of a change that Vault has not logged yet.
	causedRollback := key.rollback != nil && !r.RequestTime.IsZero() && r.RequestTime.Before(key.rollback.Time)
	if causedRollback || key.disprovesRollback(r) {
		key.rollback = nil
	}

	f := k.reportChange(e, r, key)
	if mayLeak(r) {
		k.copies.ownKeyLeaked = true
	}
	if mayLeak(r) || r.Action == keychange.Import || r.Action == keychange.Restore {
		k.exposures.addCause(f)
	}
	key.observe(r)
}

// evaluateRead checks the state that a read shows for exposures and for a rollback.
func (k *keyRequests) evaluateRead(e *vaultlog.Entry, r *keychange.Request, key *loggedKey) {
	if r.State != nil {
		k.exposures.addState(e, k.keys[r.Key], r.State)
		key.unshown = nil
	}
	key.emptyRead = key.emptyRead || (e.HasResponse && e.ResponseData == nil)
	key.read(e, r)
}

// reportChange reports a suspicious change as a finding, and a routine change as an operator
// action. It returns the finding that describes r, whether or not that was reported.
func (k *keyRequests) reportChange(e *vaultlog.Entry, r *keychange.Request, key *loggedKey) *Finding {
	before := key.history.Before(r)
	change, detail := r.Change(before)
	keyRisk := keyRisks[r.Action]
	f := newFinding(keyRisk.kind, e, keyRisk.description)
	f.Key = r.Key
	if detail != "" {
		f.Description += ": " + detail
	}

	existed := key.last != nil
	recreated := r.Action == keychange.Create && existed
	switch {
	case change.Suspicious() || recreated:
		k.findings.add(f)
	case r.Action == keychange.Configure && r.State == nil:
		key.configChange = f
		if r.Held {
			k.operators.add(e, describeChange(change, r.Key))
		}
	case r.Action == keychange.Configure && e.RequestData == nil && keychange.ShowsWeakKey(e):
		k.findings.add(newExcludedFinding(e, "request", settingsChanged))
	case change != keychange.Unchanged:
		k.operators.add(e, describeChange(change, r.Key))
	}
	return f
}

const settingsChanged = "a key's settings were changed"

// evaluateWithoutState handles changes whose response was logged without the key's state. Only the
// reads directly before and after such a change show whether it lowered a minimum version.
func (k *keyRequests) evaluateWithoutState(e *vaultlog.Entry, r *keychange.Request, key *loggedKey) {
	if key.unshown != nil {
		k.findings.add(key.unshown)
		key.unshown = nil
	}
	switch change, _ := r.Change(nil); {
	case change != keychange.MinimumsSet || r.State != nil || r.NoResponse:
	case key.last == nil:
		k.findings.add(newExcludedFinding(e, "response", settingsChanged))
	case !r.Held:
		key.unshown = newExcludedFinding(e, "response", settingsChanged)
	}
}

// describeChange returns a verb phrase for a routine change to the named key.
func describeChange(change keychange.Kind, key string) string {
	switch change { //nolint:exhaustive // the other changes are findings
	case keychange.Created:
		return "created the key " + key
	case keychange.Rotated:
		return "rotated the key " + key
	case keychange.Trimmed:
		return "trimmed the key " + key
	case keychange.MinEncryptionRaised:
		return "raised min_encryption_version of the key " + key
	case keychange.MinDecryptionRaised:
		return "raised min_decryption_version of the key " + key
	case keychange.BothMinimumsRaised:
		return "raised both minimum versions of the key " + key
	case keychange.MinimumsSet:
		return "set minimum versions of the key " + key + " (previous values not logged)"
	}
	return "changed the key " + key
}

func mayLeak(r *keychange.Request) bool {
	return r.Action == keychange.Export || r.Action == keychange.Backup ||
		r.MayEnable("exportable") || r.MayEnable("allow_plaintext_backup")
}

// read handles a request that reads the key. If the response shows an older state and no
// request explains it, Vault's storage was rolled back.
func (key *loggedKey) read(e *vaultlog.Entry, r *keychange.Request) {
	if r.State == nil || (key.last != nil && keychange.EqualState(key.last, r.State)) {
		return // unchanged, as is usual when replicas poll their keys
	}

	rolledBack := key.last != nil && isEarlier(r.State, key.last)
	switch {
	case rolledBack && key.configChange != nil:
		key.rollback = key.configChange
	case rolledBack:
		key.rollback = newFinding(Restore, e, fmt.Sprintf("a key's latest version (was %d, now %d) or one of its minimum versions decreased without any request to change it, so Vault's storage was rolled back", key.last.Latest, r.State.Latest))
		key.rollback.Key = r.Key
		// The reader only noticed the rollback. A restore has its own finding, which names the actor.
		key.rollback.Principal = vaultlog.Principal{}
	default:
		key.rollback = nil
	}

	key.newerStateAge = r.Time.Sub(key.firstSeen)
	key.configChange = nil
	key.observe(r)
}

// isEarlier reports whether state predates other. It relies on the fact that a key's latest
// and minimum versions never decrease.
func isEarlier(state, other *transit.KeyData) bool {
	return state.Latest < other.Latest || state.MinDecryption < other.MinDecryption || state.MinEncryption < other.MinEncryption
}

// disprovesRollback reports whether the response to a change shows a newer state than the
// change alone could have produced. If so, the apparent rollback was caused by a lagging
// Vault node or by a clock that was set back.
func (key *loggedKey) disprovesRollback(r *keychange.Request) bool {
	if r.State == nil || key.last == nil {
		return false
	}
	expected := *key.last
	switch r.Action { //nolint:exhaustive // other actions do not change these numbers
	case keychange.Rotate:
		expected.Latest = r.State.Latest
	case keychange.Configure:
		expected.MinDecryption, expected.MinEncryption = r.State.MinDecryption, r.State.MinEncryption
	}
	return isEarlier(&expected, r.State)
}

func (key *loggedKey) observe(r *keychange.Request) {
	key.history.Observe(r)
	if r.State == nil {
		return
	}
	r.State.Keys = nil // large and unused
	if key.last == nil || !keychange.EqualState(key.last, r.State) {
		key.firstSeen = r.Time
	}
	key.last = r.State
}

// finish reports the rollbacks that neither a later read nor clock skew explains, and the
// changes whose result the log does not show.
func (k *keyRequests) finish(skew time.Duration, notes *notes) {
	var unknown []string
	for name, key := range k.logged {
		if key.emptyRead && key.last == nil {
			unknown = append(unknown, name)
		}
		if key.unshown != nil {
			k.findings.add(key.unshown)
		}
		if key.rollback != nil && key.newerStateAge >= skew {
			key.rollback.mayBeStale = true
			k.findings.add(key.rollback)
		}
	}
	slices.Sort(unknown)
	notes.addList("the audit log has no response data for %s, so it does not show whether those keys were ever outside Vault or rolled back", unknown)
}
