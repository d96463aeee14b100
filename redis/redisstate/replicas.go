package redisstate

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/clients"
	"signet/internal/wait"
)

// A Report is what a running replica says about itself. One that was read is untrusted, because
// anyone with write access to Redis can change it.
type Report struct {
	// Name is audit.replica, which need not be unique.
	Name    string `json:"name"`
	Host    string `json:"host"`
	PID     int    `json:"pid"`
	Version string `json:"version"`
	// Issuer is the issuer URL. Replicas of 0.22.0 do not report it.
	Issuer string `json:"issuer,omitempty"`

	// Rings maps each configured ring to the kids that verify tokens.
	Rings map[string][]string `json:"rings"`
	// JWKS holds the published kids. They can include keys of no ring: those in keys.cache_file
	// until Vault responds, and a former issuer's.
	JWKS []string `json:"jwks,omitempty"`
	// MACKey is the name of the transit key for refresh tokens.
	MACKey string `json:"mac_key"`
	// Profiles maps each JWT profile to its key.
	Profiles map[string]ProfileKey `json:"profiles,omitempty"`

	// Clients is nil in a report that was read if Redis lacks them, or the report is damaged.
	Clients map[string]clients.Digest `json:"-"`
	// Roster has the rule of each of Clients. For a replica of 0.22.0, all rules are empty.
	Roster clients.Roster `json:"-"`
	// Age is the time since the replica last reported. It is set by [Replicas.Read].
	Age time.Duration `json:"-"`
}

// A ProfileKey is the key of a JWT profile.
type ProfileKey struct {
	Key     string `json:"key"` // the name in Vault
	Version int    `json:"version"`
	KID     string `json:"kid,omitempty"` // empty while the replica cannot sign with the key
}

// A storedReport names its clients by their hash. They are stored apart, and once for all replicas
// that have them, because there may be thousands.
type storedReport struct {
	Report

	ClientsHash string `json:"clients"`
}

// A storedClient is an entry of the stored clients. The rule of a client without users takes no
// space, and 0.22.0 ignores the others.
type storedClient struct {
	clients.Digest
	clients.SubjectRule
}

const (
	reportInterval = 2 * time.Second
	// ReportRound is the time within which every replica that reaches Redis reports.
	ReportRound = reportInterval + time.Second
	// ReportOverdue is the age at which a replica counts as silent, even on a busy host.
	ReportOverdue = 10 * time.Second
	// ReportTTL is how long the report of a silent replica lasts.
	ReportTTL = time.Minute
)

// Replicas holds the reports of the running replicas.
type Replicas struct {
	namespace

	logger *slog.Logger
}

// key returns the Redis key of a hash that maps a random ID of each process to "MILLISECONDS JSON",
// which is the time and the text of its report. The field "last" has the time of the latest report,
// and "since" that of the first one after a silence. All times are Redis's.
//
// The key uses the "seen:" prefix, which the Redis ACL allows.
func (r *Replicas) key() string { return r.prefix + "seen:replicas" }

func (r *Replicas) clientsKey(hash string) string { return r.key() + ":clients:" + hash }

// nowInMillis sets now to Redis's time, as text.
const nowInMillis = `
local clock = redis.call('TIME')
local now = clock[1] .. string.format('%03d', math.floor(clock[2] / 1000))
`

// reportScript writes even if Redis is full, because a missing report hides a replica.
var reportScript = redis.NewScript(nowInMillis + hashEvenIfFull + `
-- ARGV: process ID, report, ReportTTL in ms, ReportOverdue in ms.
local function age(value) return math.abs(now - (string.match(value or '', '^%d+') or 0)) end

if age(redis.call('HGET', KEYS[1], 'last')) > tonumber(ARGV[4]) then
  redis.call('HSET', KEYS[1], 'since', now)
end
local fields = redis.call('HGETALL', KEYS[1])
for i = 1, #fields, 2 do
  if fields[i] ~= 'since' and age(fields[i + 1]) >= tonumber(ARGV[3]) then redis.call('HDEL', KEYS[1], fields[i]) end
end

redis.call('HSETNX', KEYS[1], 'since', now)
redis.call('HSET', KEYS[1], 'last', now, ARGV[1], now .. ' ' .. ARGV[2])
return redis.call('PEXPIRE', KEYS[1], ARGV[3])`)

var readReportsScript = redis.NewScript(nowInMillis + `return {now, unpack(redis.call('HGETALL', KEYS[1]))}`)

// A Reporter stores the reports of one process. It is not safe for concurrent use.
type Reporter struct {
	replicas *Replicas
	id       string

	// The clients of the latest report.
	clients map[string]clients.Digest
	encoded []byte
	hash    string
}

// Reporter returns a reporter for a new process.
func (r *Replicas) Reporter() *Reporter { return &Reporter{replicas: r, id: rand.Text()} }

// Run stores the result of current regularly, and whenever changed receives. Once ctx is done, it
// deletes the report. It always returns nil.
func (p *Reporter) Run(ctx context.Context, current func() Report, changed <-chan struct{}) error {
	r := p.replicas
	outage := wait.Outage{
		FailureMessage:  "cannot store this replica's report in Redis, so commands will not check its clients; will retry",
		RecoveryMessage: "resumed storing this replica's report",
	}
	for ctx.Err() == nil {
		// A write that was canceled could still arrive, and after the deletion.
		outage.LogChange(ctx, r.logger, p.Store(context.WithoutCancel(ctx), current()))
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(wait.Jitter(reportInterval)):
		}
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalFlushTimeout)
	defer cancel()
	_ = r.client.HDel(ctx, r.key(), p.id).Err() // otherwise the report expires
	return nil
}

// Store replaces the process's report. The caller must not modify report.Clients afterward.
func (p *Reporter) Store(ctx context.Context, report Report) error {
	const op = "storing the replica's report"
	r := p.replicas
	if p.hash == "" || !maps.Equal(p.clients, report.Clients) {
		p.clients, p.encoded = report.Clients, encodeClients(report) // a digest covers the rule too
		sum := sha256.Sum256(p.encoded)
		p.hash = hex.EncodeToString(sum[:16])
	}

	// The clients come first, and last longer, so that a reader finds those of every report.
	key, ttl := r.clientsKey(p.hash), ReportTTL+ReportRound
	stored, err := r.client.PExpire(ctx, key, ttl).Result()
	if err == nil && !stored {
		err = setScript.Run(ctx, r.client, []string{key}, p.encoded, "PX", ttl.Milliseconds()).Err()
	}
	if err != nil {
		return unavailable(op, err)
	}

	text, _ := json.Marshal(storedReport{Report: report, ClientsHash: p.hash}) // cannot fail for these types
	return unavailable(op, reportScript.Run(ctx, r.client, []string{r.key()}, p.id, text, ReportTTL.Milliseconds(), ReportOverdue.Milliseconds()).Err())
}

func encodeClients(report Report) []byte {
	var stored map[string]storedClient
	if report.Clients != nil {
		stored = make(map[string]storedClient, len(report.Clients))
	}
	for id, digest := range report.Clients {
		stored[id] = storedClient{digest, report.Roster[id]}
	}
	text, _ := json.Marshal(stored) // cannot fail for these types
	return text
}

const readingReports = "reading the replicas' reports"

// Read returns the reports, sorted by name. It does not write to Redis.
//
// If complete is false, Redis has not been receiving reports for a whole [ReportRound], as after a
// loss of data or an outage, so even a replica that reaches it may be missing.
func (r *Replicas) Read(ctx context.Context) (reports []Report, complete bool, err error) {
	stored, complete, err := r.readStored(ctx)
	if err != nil {
		return nil, false, err
	}

	byHash := map[string]Report{}
	for _, report := range stored {
		shared, read := byHash[report.ClientsHash]
		if !read {
			if shared.Clients, shared.Roster, err = r.readClients(ctx, report.ClientsHash); err != nil {
				return nil, false, unavailable(readingReports, err)
			}
			byHash[report.ClientsHash] = shared
		}
		report.Clients, report.Roster = shared.Clients, shared.Roster
		reports = append(reports, report.Report)
	}
	return reports, complete, nil
}

// readStored is like Read, but does not read the clients.
func (r *Replicas) readStored(ctx context.Context) (reports []storedReport, complete bool, err error) {
	reply, err := readReportsScript.Run(ctx, r.client, []string{r.key()}).StringSlice()
	if err != nil {
		return nil, false, unavailable(readingReports, err)
	}

	fields := map[string]string{}
	for pair := range slices.Chunk(reply[1:], 2) {
		fields[pair[0]] = pair[1]
	}
	now, since, last := parseMillis(reply[0]), parseMillis(fields["since"]), parseMillis(fields["last"])
	complete = !since.IsZero() && now.Sub(since).Abs() >= ReportRound && now.Sub(last).Abs() <= ReportOverdue
	delete(fields, "since")
	delete(fields, "last")

	for id, value := range fields {
		millis, text, _ := strings.Cut(value, " ")
		age := now.Sub(parseMillis(millis)).Abs() // Redis's clock may have been set back
		if age >= ReportTTL {
			continue
		}

		var stored storedReport
		if json.Unmarshal([]byte(text), &stored) != nil { // it still stands for a replica
			stored = storedReport{}
		}
		stored.Name, stored.Age = cmp.Or(stored.Name, id), age
		reports = append(reports, stored)
	}

	slices.SortFunc(reports, func(a, b storedReport) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host), cmp.Compare(a.PID, b.PID))
	})
	return reports, complete, nil
}

// readClients returns nil if the clients are missing or damaged.
func (r *Replicas) readClients(ctx context.Context, hash string) (map[string]clients.Digest, clients.Roster, error) {
	text, err := r.client.Get(ctx, r.clientsKey(hash)).Bytes()
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, nil, err
	}
	var stored map[string]storedClient
	if err := json.Unmarshal(text, &stored); err != nil || stored == nil {
		return nil, nil, nil //nolint:nilerr // the rest of the report is still usable
	}

	digests, roster := make(map[string]clients.Digest, len(stored)), make(clients.Roster, len(stored))
	for id, client := range stored {
		digests[id], roster[id] = client.Digest, client.SubjectRule
	}
	return digests, roster, nil
}

// parseMillis returns the zero time if text is not a time in Unix milliseconds.
func parseMillis(text string) time.Time {
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return time.Time{}
	}
	return timeFromMillis(ms)
}
