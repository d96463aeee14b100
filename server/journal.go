package server

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"signet/audit"
	"signet/audit/journal"
	"signet/clients"
	"signet/internal/regularfile"
	"signet/internal/waiting"
	"signet/refresh"
	"signet/signer"
	"signet/vaultkeys"
)

// openJournal opens the journal, which writes the issuance records, and makes the directory of their
// file. An issuance record is a line about a signature or another event, for auditors.
func (s *service) openJournal(stdout io.Writer) error {
	a := s.cfg.Audit
	c := journal.Config{
		Replica:    a.Replica,
		Build:      s.version,
		File:       a.File,
		Fsync:      journal.Fsync(a.Fsync),
		Logger:     s.logger,
		Registerer: s.metrics,
	}
	if a.Stdout {
		// If the reader of standard output goes away, records cannot be written, and so nothing
		// is signed. But the signal must not end the process.
		signal.Ignore(syscall.SIGPIPE)
		c.Stdout = stdout
	}
	if a.File != "" {
		if err := os.MkdirAll(filepath.Dir(a.File), 0o700); err != nil {
			return AuditFileError(a.File, err)
		}
	}
	opened, err := journal.Open(c)
	if err != nil {
		return AuditFileError(a.File, err)
	}
	s.journal = opened
	if a.File != "" {
		// If root tries out `signet serve` by hand, the service must be able to write the same
		// file later.
		regularfile.CopyOwner(a.File, filepath.Dir(a.File))
	}
	return nil
}

// AuditFileError adds to an error about the file of the issuance records its setting and, if there is one, the remedy.
func AuditFileError(path string, err error) error {
	switch {
	case errors.Is(err, journal.ErrNotRegular):
		return fmt.Errorf("audit.file: %w; name a file, or write `audit.stdout: true` for standard output", err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("audit.file: %w; this user must be able to write there", err)
	}
	return fmt.Errorf("audit.file: %w", regularfile.WithReadOnlyHint(path, err))
}

// reopenRecords opens the file of the issuance records again at each SIGHUP: programs that rotate
// logs move the file away, and then send this signal.
func (s *service) reopenRecords(ctx context.Context) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	defer signal.Stop(signals)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-signals:
			s.journal.Reopen()
		}
	}
}

// closeRecords closes the journal, and logs the hash and the number of its last record. By these
// an auditor can tell whether somebody has removed records from the end of the file.
func (s *service) closeRecords(ctx context.Context) {
	err := s.journal.Close()
	head, seq := s.journal.Head()
	log := s.logger.With("head", head.String(), "seq", seq)
	if err != nil {
		log.ErrorContext(ctx, "issuance records not closed in order", "error", err)
		return
	}
	log.InfoContext(ctx, "issuance records closed")
}

func (s *service) noteRefresh(e refresh.Event) {
	s.journal.Emit(audit.Record{
		Event:      audit.EventRefresh,
		Kind:       string(e.Kind),
		SID:        e.SID,
		ClientID:   e.ClientID,
		Generation: e.Generation,
		Presented:  e.Presented,
	})
}

func (s *service) noteRing(e vaultkeys.RingEvent) {
	s.journal.Emit(audit.Record{Event: audit.EventKeys, Kind: e.Kind, Ring: e.Ring, KeyVersion: e.Version, KID: e.KID})
}

// notePublished writes a record of the published keys the first time that there are any, whenever they have changed, and
// each day. So an auditor who has the records of a day can tell which keys verifiers trusted on it.
func (s *service) notePublished(ctx context.Context) error {
	var noted publishedNote
	for {
		set := s.keySet()
		if now := publishedNoteOf(set.ETag, time.Now()); set.Loaded && !set.Outdated && now != noted {
			noted = now
			s.journal.Emit(publishedRecord(set.Keys, s.rings.FormerKeys()))
		}
		if !waiting.Sleep(ctx, s.cfg.Keys.RefreshInterval) {
			return nil
		}
	}
}

// publishedNote says which published keys were recorded, and on which day. If either changes, there is a new record.
type publishedNote struct{ etag, day string }

func publishedNoteOf(etag string, at time.Time) publishedNote {
	return publishedNote{etag: etag, day: at.UTC().Format(time.DateOnly)}
}

// publishedRecord returns the record of a set of published keys. Some may be those of a former issuer.
func publishedRecord(keys, former []signer.Key) audit.Record {
	r := audit.Record{Event: audit.EventJWKS}
	for _, k := range keys {
		isFormer := func(f signer.Key) bool { return f.KID == k.KID }
		if k.Ring != "" || !slices.ContainsFunc(former, isFormer) {
			r.KIDs = append(r.KIDs, k.KID)
			continue
		}
		thumbprint, err := vaultkeys.Thumbprint(k.Public)
		if err != nil { // does not happen: package config has refused keys that cannot be published
			thumbprint = k.KID
		}
		r.Former = append(r.Former, thumbprint)
	}
	return r
}

func (s *service) noteClients(l clients.LoadResult) {
	r := audit.Record{
		Event:       audit.EventClients,
		Kind:        "loaded",
		Count:       l.Clients,
		Digest:      base64.RawURLEncoding.EncodeToString(l.Digest[:]),
		Fingerprint: l.Fingerprint,
	}
	if l.Err != nil {
		r.Kind = "refused"
		r.Reason = "the file is bad or unreadable; the last good one applies"
	}
	s.journal.Emit(r)
}
