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

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/vaultkeys/vaultspec"
)

const (
	configFile  = "signet.yaml"
	logFile     = "audit.log"
	recordsFile = "records.jsonl"
	auditRing   = "signet-es256"
	auditKID    = "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs"
)

// writeAuditConfig writes the configuration that `signet audit` needs. The command does not
// connect to any of these servers.
func writeAuditConfig(dir string) error {
	config := `issuer: https://tokens.example.com
vault: {address: "https://127.0.0.1:1", auth: {method: token, token: {env: NONE}}}
rings: [{name: ` + auditRing + `}]
redis: {insecure: true}
auditor: {roles: [signet-issuer]}
`
	if err := os.WriteFile(filepath.Join(dir, configFile), []byte(config), 0o600); err != nil {
		return fmt.Errorf("writing the configuration: %w", err)
	}
	return nil
}

// writeAudit writes an unhashed Vault audit log of at least size bytes, along with matching
// issuance records. It returns the jti of the last token, because `signet audit trace` must
// read the whole log to find that token.
func writeAudit(dir string, size int64) (r *auditResult, jti string, err error) {
	if err := writeAuditConfig(dir); err != nil {
		return nil, "", err
	}

	auditFile, err := os.Create(filepath.Join(dir, logFile))
	if err != nil {
		return nil, "", fmt.Errorf("creating the audit log: %w", err)
	}
	defer auditFile.Close() //nolint:errcheck // synced below
	issuanceFile, err := os.Create(filepath.Join(dir, recordsFile))
	if err != nil {
		return nil, "", fmt.Errorf("creating the issuance records file: %w", err)
	}
	defer issuanceFile.Close() //nolint:errcheck // synced below
	logBuffer := bufio.NewWriterSize(auditFile, 1<<20)
	records := &recordWriter{out: bufio.NewWriterSize(issuanceFile, 1<<20), replica: "signet-1"}
	log := vaultlogtest.New(logBuffer, vaultlogtest.Config{Unhashed: vaultspec.UnhashedRequestKeys})

	// Each iteration writes one batch: its audit log entries, its intent records and its
	// outcome record.
	r = &auditResult{}
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	records.write(audit.Record{Time: now, Event: audit.EventStart, Build: "bench"})
	for ; r.LogBytes < size; now = now.Add(10 * time.Millisecond) {
		batchID := records.seq + 1 // a batch's ID is the sequence number of its first record
		b := vaultlogtest.Batch{Time: now, Key: auditRing, Version: 1, ID: vaultlogtest.ID(uint64(r.Signatures))}
		for range batchSize {
			digest := sha256.Sum256(fmt.Append(nil, r.Signatures))
			jti = base64.RawURLEncoding.EncodeToString(digest[16:])
			input := base64.StdEncoding.EncodeToString(digest[:])
			b.Items = append(b.Items, vaultlogtest.Item{Input: input, Reference: jti})
			record := tokenRecord(now, jti, input)
			record.Batch = batchID
			record.TraceID = hex.EncodeToString(digest[:16])
			records.write(record)
			r.Signatures++
		}
		b.CorrelationID = audit.FormatHead(records.head)
		if err := log.Write(b); err != nil {
			return nil, "", fmt.Errorf("writing the audit log: %w", err)
		}
		records.write(audit.Record{Time: now, Event: audit.EventBatch, Batch: batchID, RequestID: b.ID, Items: batchSize, Outcome: audit.OutcomeIssued})
		info, err := auditFile.Stat()
		if err != nil {
			return nil, "", fmt.Errorf("writing the audit log: %w", err)
		}
		r.LogBytes = info.Size() + int64(logBuffer.Buffered())
	}

	// Sync the files now, so that writeback does not compete with the programs being
	// measured.
	if err := errors.Join(logBuffer.Flush(), records.out.Flush(), auditFile.Sync(), issuanceFile.Sync()); err != nil {
		return nil, "", fmt.Errorf("flushing the audit log and issuance records: %w", err)
	}
	info, err := issuanceFile.Stat()
	if err != nil {
		return nil, "", fmt.Errorf("writing the issuance records: %w", err)
	}
	r.RecordBytes = info.Size()
	return r, jti, nil
}

// tokenRecord returns a typical issuance record for an access token. The input argument is
// the base64-encoded digest that Vault signs.
func tokenRecord(now time.Time, jti, input string) audit.Record {
	return audit.Record{
		Time: now, Event: audit.EventToken, JTI: jti, Grant: "client_credentials", ClientID: "orders", Auth: "client_secret_basic",
		Subject: "orders", Audience: []string{"https://billing.example.com"}, Scope: "billing:read",
		IssuedAt: now.Unix(), Expiry: now.Add(5 * time.Minute).Unix(),
		Ring: auditRing, KID: auditKID, KeyVersion: 1, Input: input,
		Remote: "192.0.2.17",
	}
}

// A recordWriter writes hash-chained issuance records, like Signet's journal.
type recordWriter struct {
	out     *bufio.Writer
	replica string
	seq     uint64     // sequence number of the last record
	head    audit.Hash // hash of the last record
	line    []byte     // reused buffer
}

// write appends r. Any error is reported by the next call to out.Flush.
func (w *recordWriter) write(r audit.Record) {
	w.seq++
	r.V, r.Seq, r.Replica = audit.Version, w.seq, w.replica
	if w.seq > 1 {
		r.Prev = w.head.String()
	}
	w.line = r.Append(w.line[:0])
	w.head = sha256.Sum256(w.line)
	_, _ = w.out.Write(append(w.line, '\n'))
}
