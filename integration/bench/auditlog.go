package main

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/admin/vaultinit"
	"signet/audit"
)

const (
	configFile  = "signet.yaml"
	logFile     = "audit.log"
	recordsFile = "records.jsonl"
	auditRing   = "signet-es256"
)

// writeAudit writes an audit log of Vault in clear text, of at least size bytes, and the issuance
// records of the same signatures. It returns the jti of the last token in the log, so that
// `signet audit trace` must read the whole log to find it.
func writeAudit(dir string, size int64) (r *auditResult, jti string, err error) {
	// `signet audit` needs a valid configuration, but connects to none of these servers.
	config := `issuer: https://tokens.example.com
vault: {address: "https://127.0.0.1:1", auth: {method: token, token: {env: NONE}}}
rings: [{name: ` + auditRing + `}]
redis: {insecure: true}
`
	if err := os.WriteFile(filepath.Join(dir, configFile), []byte(config), 0o600); err != nil {
		return nil, "", fmt.Errorf("writing a configuration: %w", err)
	}

	// Open both files, with a writer for the format of each.
	logged, err := os.Create(filepath.Join(dir, logFile))
	if err != nil {
		return nil, "", fmt.Errorf("making a log: %w", err)
	}
	defer logged.Close() //nolint:errcheck // synced below
	recorded, err := os.Create(filepath.Join(dir, recordsFile))
	if err != nil {
		return nil, "", fmt.Errorf("making records: %w", err)
	}
	defer recorded.Close() //nolint:errcheck // synced below
	logBuffer := bufio.NewWriterSize(logged, 1<<20)
	records := &recordWriter{out: bufio.NewWriterSize(recorded, 1<<20)}
	log := vaultlogtest.New(logBuffer, vaultlogtest.Config{Clear: vaultinit.ClearRequestKeys})

	// Each round of the loop writes the log and the records of one batch, which is a request for many
	// signatures. The records are a declaration of each signature, and then the outcome of the batch.
	r = &auditResult{}
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	records.write(audit.Record{Time: at, Event: audit.EventStart, Build: "bench"})
	for ; r.LogBytes < size; at = at.Add(10 * time.Millisecond) {
		first := records.seq + 1 // the number of the batch's first record, which is the batch's number too
		b := vaultlogtest.Batch{Time: at, Key: auditRing, Version: 1, ID: vaultlogtest.ID(uint64(r.Signatures))}
		for range batchSize {
			digest := sha256.Sum256(fmt.Append(nil, r.Signatures))
			jti = base64.RawURLEncoding.EncodeToString(digest[16:])
			input := base64.StdEncoding.EncodeToString(digest[:])
			b.Items = append(b.Items, vaultlogtest.Item{Input: input, Reference: jti})
			record := tokenRecord(at, jti, input)
			record.Batch = first
			record.TraceID = hex.EncodeToString(digest[:16])
			records.write(record)
			r.Signatures++
		}
		if err := log.Write(b); err != nil {
			return nil, "", fmt.Errorf("writing a log: %w", err)
		}
		records.write(audit.Record{Time: at, Event: audit.EventBatch, Batch: first, RequestID: b.ID, Items: batchSize, Outcome: audit.OutcomeIssued})
		info, err := logged.Stat()
		if err != nil {
			return nil, "", fmt.Errorf("writing a log: %w", err)
		}
		r.LogBytes = info.Size() + int64(logBuffer.Buffered())
	}

	// Both files are synced to the disk here. Otherwise the system would write them while the
	// measured programs read.
	if err := errors.Join(logBuffer.Flush(), records.out.Flush(), logged.Sync(), recorded.Sync()); err != nil {
		return nil, "", fmt.Errorf("writing a log and records: %w", err)
	}
	info, err := recorded.Stat()
	if err != nil {
		return nil, "", fmt.Errorf("writing records: %w", err)
	}
	r.RecordBytes = info.Size()
	return r, jti, nil
}

// tokenRecord returns the record of an access token with typical values. input is the signed hash,
// in base64.
func tokenRecord(at time.Time, jti, input string) audit.Record {
	return audit.Record{
		Time: at, Event: audit.EventToken, JTI: jti, Grant: "client_credentials", ClientID: "orders", Auth: "client_secret_basic",
		Subject: "orders", Audience: []string{"https://billing.example.com"}, Scope: "billing:read",
		IssuedAt: at.Unix(), Expiry: at.Add(5 * time.Minute).Unix(),
		Ring: auditRing, KID: "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs", KeyVersion: 1, Input: input,
		Remote: "192.0.2.17",
	}
}

// recordWriter writes issuance records as Signet does: each has the hash of the one before it.
type recordWriter struct {
	out  *bufio.Writer
	seq  uint64 // of the last record
	head string // the hash of the last record
	line []byte // a buffer
}

// write writes a record. An error of writing is returned by the next out.Flush.
func (w *recordWriter) write(r audit.Record) {
	w.seq++
	r.V, r.Seq, r.Replica, r.Prev = audit.Version, w.seq, "signet-1", w.head
	w.line = r.Append(w.line[:0])
	w.head = audit.Hash(sha256.Sum256(w.line)).String()
	_, _ = w.out.Write(append(w.line, '\n'))
}
