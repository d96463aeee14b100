package main

import (
	"bufio"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/gzip"

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
)

// These describe a busy deployment on a Vault that it shares with other teams.
const (
	sharedTokensPerSecond = 20 // too few to be batched
	sharedOthersPerToken  = 3  // other teams' requests
	sharedTokensPerLogout = 86 // about 20,000 logouts per day
	sharedReplicas        = 6
	sharedUsers           = 20_000
	sharedCanaryInterval  = 10 * time.Second
)

// sharedLogs describes the files that writeSharedLogs wrote.
type sharedLogs struct {
	Span      time.Duration `json:"span_ns"`
	Bytes     int64         `json:"bytes"`
	GzipBytes int64         `json:"gzip_bytes"`

	paths []string // Vault's audit log, followed by each replica's issuance records
}

// writeSharedLogs writes the hashed audit log of a shared Vault and matching issuance records,
// all gzipped.
func writeSharedLogs(dir string, span time.Duration) (*sharedLogs, error) {
	logs := &sharedLogs{Span: span}
	seed := rand.NewChaCha8([32]byte{})
	d := &sharedDeployment{
		seed:     seed,
		random:   rand.New(seed),
		now:      time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
		sessions: map[int]string{},
	}
	var files []*gzipFile
	for i := range 1 + sharedReplicas {
		path := filepath.Join(dir, fmt.Sprintf("%d.gz", i))
		handle, err := os.Create(path)
		if err != nil {
			return nil, fmt.Errorf("creating a log: %w", err)
		}
		defer handle.Close() //nolint:errcheck // synced by finish
		files = append(files, newGzipFile(handle))
		logs.paths = append(logs.paths, path)
	}
	d.vault = vaultlogtest.New(files[0].lines, vaultlogtest.Config{})
	for i, f := range files[1:] {
		d.replicas = append(d.replicas, &recordWriter{out: f.lines, replica: fmt.Sprint("signet-", i)})
	}
	d.run(span)
	for _, f := range files {
		size, err := f.finish()
		if err != nil {
			return nil, fmt.Errorf("writing a log: %w", err)
		}
		logs.Bytes += f.written
		logs.GzipBytes += size
	}
	return logs, nil
}

// A sharedDeployment generates traffic. Write errors surface when the files are flushed.
type sharedDeployment struct {
	seed     *rand.ChaCha8
	random   *rand.Rand
	now      time.Time
	vault    *vaultlogtest.Log
	replicas []*recordWriter
	sessions map[int]string // sid by user
}

func (d *sharedDeployment) run(span time.Duration) {
	const step = time.Second / sharedTokensPerSecond
	start := d.now
	for _, w := range d.replicas {
		w.write(audit.Record{Time: d.tick(), Event: audit.EventStart, Build: "bench"})
	}
	for elapsed := time.Duration(0); elapsed < span; elapsed += step {
		d.now = start.Add(step + elapsed)
		if elapsed%sharedCanaryInterval == 0 {
			for replica := range d.replicas {
				d.sign(replica, audit.Record{Event: audit.EventCanary, Ring: auditRing, KID: auditKID, KeyVersion: 1})
			}
		}
		d.issueToken()
		for range sharedOthersPerToken {
			d.readSecret()
		}
	}
	for _, w := range d.replicas {
		w.write(audit.Record{Time: d.tick(), Event: audit.EventStop})
	}
}

// issueToken issues a token to a service, or starts or refreshes a user's session. Now and then,
// a user logs out.
func (d *sharedDeployment) issueToken() {
	replica, user := d.random.IntN(sharedReplicas), d.random.IntN(sharedUsers)
	r := tokenRecord(d.now, d.newID(), "")
	r.TraceID = hex.EncodeToString(d.bytes(16))
	r.Audience = []string{fmt.Sprintf("https://api%d.example.com", user%80)}
	logout := d.random.IntN(sharedTokensPerLogout) == 0
	if service := d.random.IntN(10) < 3; service && !logout {
		r.ClientID = fmt.Sprint("service-", user%500)
		r.Subject = r.ClientID
		d.sign(replica, r)
		return
	}
	r.ClientID, r.Subject, r.Grant = "login", fmt.Sprint("user:", user), "refresh_token"
	if d.sessions[user] == "" {
		d.sessions[user], r.Grant = d.newID(), "issue"
	}
	r.SID = d.sessions[user]
	d.sign(replica, r)
	if logout {
		d.replicas[replica].write(audit.Record{Time: d.tick(), Event: audit.EventRevoked, Kind: "session", ClientID: r.ClientID, SID: r.SID})
		delete(d.sessions, user)
	}
}

// sign writes a batch of one signature to both logs.
func (d *sharedDeployment) sign(replica int, intent audit.Record) {
	w := d.replicas[replica]
	reference := intent.JTI
	if intent.Event == audit.EventCanary {
		reference = w.head.String()
	}
	intent.Time, intent.Batch, intent.Input = d.tick(), w.seq+1, base64.StdEncoding.EncodeToString(d.bytes(32))
	w.write(intent)
	id := d.newRequestID()
	_ = d.vault.Write(vaultlogtest.Batch{
		Time:          d.tick(),
		ID:            id,
		Key:           auditRing,
		Version:       1,
		Items:         []vaultlogtest.Item{{Input: intent.Input, Reference: reference}},
		Requester:     vaultlogtest.Identity{Accessor: w.replica, Address: fmt.Sprint("10.4.0.", replica+1)},
		CorrelationID: audit.FormatHead(w.head),
	})
	w.write(audit.Record{Time: d.tick(), Event: audit.EventBatch, Batch: intent.Batch, RequestID: id, Items: 1, Outcome: audit.OutcomeIssued})
}

// readSecret logs another team's request.
func (d *sharedDeployment) readSecret() {
	n := d.random.IntN(250)
	team := fmt.Sprint("team-", n)
	_ = d.vault.Request(vaultlogtest.Request{
		Time:      d.tick(),
		ID:        d.newRequestID(),
		Operation: "read",
		Path:      "kv/" + team + "/db",
		Response:  fmt.Appendf(nil, `{"password":%q,"user":%q}`, d.vault.Hash(d.newID()), d.vault.Hash(team)),
		Requester: vaultlogtest.Identity{Accessor: team, Role: team, Address: fmt.Sprint("10.5.0.", n+1), Policies: []string{"default", team}},
	})
}

// tick advances the clock by more than the duration of a request.
func (d *sharedDeployment) tick() time.Time {
	d.now = d.now.Add(time.Millisecond + time.Duration(d.random.Int64N(int64(time.Millisecond/2))))
	return d.now
}

func (d *sharedDeployment) bytes(n int) []byte {
	b := make([]byte, n)
	_, _ = d.seed.Read(b) // never fails
	return b
}

func (d *sharedDeployment) newID() string { return base64.RawURLEncoding.EncodeToString(d.bytes(16)) }

// newRequestID returns a random ID, because consecutive ones would compress too well.
func (d *sharedDeployment) newRequestID() string {
	b := d.bytes(16)
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// A gzipFile compresses what is written to lines.
type gzipFile struct {
	lines      *bufio.Writer
	written    int64 // bytes before compression
	compressor *gzip.Writer
	buffer     *bufio.Writer
	handle     *os.File
}

func newGzipFile(handle *os.File) *gzipFile {
	f := &gzipFile{handle: handle, buffer: bufio.NewWriter(handle)}
	f.lines, f.compressor = bufio.NewWriter(f), gzip.NewWriter(f.buffer)
	return f
}

func (f *gzipFile) Write(b []byte) (int, error) {
	f.written += int64(len(b))
	return f.compressor.Write(b)
}

// finish returns the size of the file. It syncs the file, so that writeback does not compete with
// the programs being measured.
func (f *gzipFile) finish() (int64, error) {
	if err := errors.Join(f.lines.Flush(), f.compressor.Close(), f.buffer.Flush(), f.handle.Sync()); err != nil {
		return 0, err
	}
	info, err := f.handle.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
