package refresh

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

// An index is a sorted set in Redis with the sids of all sessions of a subject, or of a client.
// The score of an entry is the time at which the session began. A login writes the index entries
// before the session's record, so no session is missing in its indexes. But an index may contain
// other entries: of sessions that have ended, of logins that failed before they stored a record,
// and whatever another program writes into Redis.

// entry is an entry of an index. Lists read an index from the highest score down, and entries with the same
// score from the highest sid down.
type entry struct {
	begins int64 // the score, in ms
	sid    string
}

// entryOf limits the score to the range of times. Only another program can have written one outside it.
func entryOf(sid string, score float64) entry {
	return entry{begins: int64(min(max(0, score), maxTime)), sid: sid}
}

// storingTime is the longest time that a login takes between writing its index entry and its
// record. If an entry is older and has no record, it belongs to no session.
const storingTime = time.Minute

// errEndsBeforeBegin means that the end that the caller wants is in the past by Redis' clock, or comes before
// a not-before. Signet wants ends in the far future. So a clock must be wrong, and the error counts as an
// outage.
var errEndsBeforeBegin = errors.New("the session would be over before it begins")

// In a cluster the two indexes may be on two nodes, whose clocks differ. But both entries must contain the same
// time, at which the session begins. So the time is taken from the clock of the client's index, and used for the
// subject's index as well. For the node of the subject's index this time may be in the future. RevokeAll still ends
// the session, because it never sets a not-before that is earlier than the newest entry of the index.
func (s *Store) addToIndexes(ctx context.Context, sid string, session *Session) (begins, ends int64, err error) {
	latestEnd := int64(maxTime)
	if !session.ExpiresAt.IsZero() {
		latestEnd = min(latestEnd, session.ExpiresAt.UnixMilli())
	}
	client := Owner{ClientID: session.ClientID}
	subject := Owner{Subject: session.Subject}
	clientNotBefores := []string{s.keyspace.notBefore(client)}
	subjectNotBefores := []string{s.keyspace.notBefore(subject), s.keyspace.notBefore(session.owner())}
	const now = 0 // for addToIndex, 0 means the present time
	inClients, err := s.addToIndex(ctx, client, clientNotBefores, sid, now, latestEnd)
	if err != nil {
		return 0, 0, err
	}
	inSubjects, err := s.addToIndex(ctx, subject, subjectNotBefores, sid, inClients.begins, latestEnd)
	if err != nil {
		return 0, 0, err
	}
	if inSubjects.begins > inClients.begins {
		// A not-before of the subject made the session begin later.
		_, err := s.addToIndex(ctx, client, clientNotBefores, sid, inSubjects.begins, latestEnd)
		if err != nil {
			return 0, 0, err
		}
	}
	s.prune(ctx, client, inClients)
	s.prune(ctx, subject, inSubjects)
	return inSubjects.begins, inSubjects.ends, nil
}

type indexAnswer struct {
	begins, ends int64   // of the new session, in ms
	sample       []entry // other entries of the index, picked at random for prune
}

// The session begins at the time begin, in ms, or at Redis' present time if begin is 0. It lasts for
// Config.Absolute, or until latestEnd, in ms, if that is earlier.
//
// A not-before can be in the future if Redis' clock was set back. It must not end the new session, because the user
// has logged in after the revocation. So the session begins after all not-befores that apply to it, if these are
// later than begin.
func (s *Store) addToIndex(ctx context.Context, o Owner, notBefores []string, sid string, begin, latestEnd int64) (indexAnswer, error) {
	keys := append([]string{s.keyspace.index(o)}, notBefores...)
	answer := s.run(ctx, indexScript, keys, sid, s.cfg.Absolute.Milliseconds(), latestEnd, begin)
	added, err := parseIndexAnswer(answer)
	return added, unavailable("indexing a session", err)
}

// parseIndexAnswer parses the answer of the index script: when the session begins, when it ends, and then pairs of
// a sid and its score.
func parseIndexAnswer(cmd *redis.Cmd) (parsed indexAnswer, err error) {
	answer, err := cmd.StringSlice()
	if err != nil {
		return indexAnswer{}, err
	}
	if len(answer) < 2 || len(answer)%2 != 0 {
		return indexAnswer{}, errMalformedAnswer
	}
	parsed.begins, err = strconv.ParseInt(answer[0], 10, 64)
	if err != nil {
		return indexAnswer{}, err
	}
	parsed.ends, err = strconv.ParseInt(answer[1], 10, 64)
	if err != nil {
		return indexAnswer{}, err
	}
	if parsed.ends <= parsed.begins {
		return indexAnswer{}, errEndsBeforeBegin
	}
	for pair := range slices.Chunk(answer[2:], 2) {
		score, err := strconv.ParseFloat(pair[1], 64)
		if err != nil {
			return indexAnswer{}, err
		}
		parsed.sample = append(parsed.sample, entryOf(pair[0], score))
	}
	return parsed, nil
}

// prune checks only the few random entries that the index script returned with a login. That is enough to keep the
// size of the index in proportion to the number of active sessions. Errors are ignored: a later login tries again.
func (s *Store) prune(ctx context.Context, o Owner, added indexAnswer) {
	// Sessions that began within the idle time are probably still active, so their entries are not
	// worth a look-up. The new session has usually begun just now. If it begins later, after a
	// not-before in the future, prune only looks up some entries in vain.
	idle := s.cfg.Idle.Milliseconds()
	isYoung := func(e entry) bool { return e.begins >= added.begins-idle }
	old := slices.DeleteFunc(added.sample, isYoung)
	if len(old) == 0 {
		return
	}
	now, records, err := s.fetch(ctx, sidsOf(old))
	if err != nil {
		return
	}
	s.removeFromIndex(ctx, o, orphansOf(old, records, now))
}

// records[i] is the record of entries[i], or "" if there is none.
func orphansOf(entries []entry, records []string, now int64) (sids []string) {
	for i, e := range entries {
		if isOrphan(e, records[i], now) {
			sids = append(sids, e.sid)
		}
	}
	return sids
}

// now is Redis' time, in ms.
func isOrphan(e entry, record string, now int64) bool {
	return record == "" && e.begins < now-storingTime.Milliseconds()
}

func sidsOf(entries []entry) []string {
	sids := make([]string, len(entries))
	for i, e := range entries {
		sids[i] = e.sid
	}
	return sids
}

// A failure does no harm: entries that stay in the index are removed another time.
func (s *Store) removeFromIndex(ctx context.Context, o Owner, sids []string) {
	if len(sids) == 0 {
		return
	}
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	if err := s.cfg.Redis.ZRem(ctx, s.keyspace.index(o), sids).Err(); err != nil {
		s.cfg.Logger.DebugContext(ctx, "pruning an index of sessions", "error", err)
	}
}

// Owner selects sessions and access tokens by their subject, by their client, or by both. An empty
// field selects all: an Owner with only a Subject has the subject's sessions at every client.
type Owner struct{ Subject, ClientID string }

// keyspace is the prefix of all keys of a deployment in Redis. The keys of an owner contain hashes of the subject
// and the client, and not their names.
//
// A script can only use keys that are in the same slot of a Redis Cluster. So the keys of an owner's index and
// not-before have the same hash tag, which is the part in braces.
type keyspace string

func (k keyspace) session(sid string) string { return string(k) + "s:" + sid }

// 22 characters of base64url are 132 bits.
func hashed(name string) string {
	sum := sha256.Sum256([]byte(name))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:22]
}

func hashTag(name string) string { return "{" + hashed(name) + "}" }

// There is no index for a subject at one client: for such an owner, index returns the key of the subject's index,
// which also contains the sessions at other clients.
func (k keyspace) index(o Owner) string {
	if o.Subject == "" {
		return string(k) + "c:" + hashTag(o.ClientID)
	}
	return string(k) + "u:" + hashTag(o.Subject)
}

func (k keyspace) notBefore(o Owner) string {
	switch {
	case o.Subject == "":
		return string(k) + "nc:" + hashTag(o.ClientID)
	case o.ClientID == "":
		return string(k) + "nu:" + hashTag(o.Subject)
	default:
		return string(k) + "np:" + hashTag(o.Subject) + hashed(o.ClientID)
	}
}

// notBefores returns the keys of the three not-befores that apply to a session: those of its subject, of its client, and
// of the subject at the client. The owner must have both.
func (k keyspace) notBefores(o Owner) []string {
	return append(k.clientNotBefores(o), k.notBefore(Owner{Subject: o.Subject}))
}

func (k keyspace) clientNotBefores(o Owner) []string {
	return []string{k.notBefore(o), k.notBefore(Owner{ClientID: o.ClientID})}
}

func (o Owner) has(s *Session) bool {
	isSubjects := o.Subject == "" || o.Subject == s.Subject
	isClients := o.ClientID == "" || o.ClientID == s.ClientID
	return isSubjects && isClients
}

func (s *Session) owner() Owner { return Owner{Subject: s.Subject, ClientID: s.ClientID} }
