// Package setupcheck finds the mistakes in a setup that would fail the nightly audit, for
// `signet audit check`. It looks only at the last minute of each log, and writes nothing.
package setupcheck

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"signet/audit"
	"signet/auditor/archive"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// A Check examines the logs. Call Mark, FindMark and FindRecords in that order, and repeat the
// last two while lines may be on their way.
type Check struct {
	VaultLog, Records archive.Pattern
	Filter            vaultlog.Filter
	Keys              []reconcile.Key
	Replicas          []string  // see [reconcile.Config.Replicas]
	Start             time.Time // lines up to [logscan.MaxSilence] older are current

	// Warning is set by FindMark if the log suggests that the audit looks in the wrong namespace.
	Warning string

	mark        string
	fixedInputs []string           // see [reconcile.Key.FixedInputs]; plain and hashed
	requests    map[string]request // the current signing requests, by ID
}

type request struct {
	sender  vaultlog.Principal
	at      time.Time
	hasHead bool
}

// Mark has Vault hash a random value. Vault writes that hash to the log of the hasher's device,
// and to no other.
func (c *Check) Mark(ctx context.Context, hasher vaultlog.Hasher) error {
	values := []string{rand.Text()}
	for _, key := range c.Keys {
		values = append(values, key.FixedInputs...)
	}
	hashes, err := hasher.All(ctx, values)
	if err == nil {
		c.mark, c.fixedInputs = hashes[0], slices.Concat(values[1:], hashes[1:])
	}
	return err
}

// FindMark returns the file of Vault's log that has the mark, and notes who is signing.
func (c *Check) FindMark(ctx context.Context) (string, error) {
	files, err := c.files("auditor.vault_log", c.VaultLog)
	if err != nil {
		return "", err
	}

	for _, file := range files {
		err := logscan.Stream(ctx, logscan.Source{}, file, func(in *bufio.Reader) error {
			for {
				if line, err := in.ReadBytes('\n'); err != nil || bytes.Contains(line, []byte(c.mark)) {
					return err
				}
			}
		})
		if err == nil {
			return file, c.readSenders(ctx, files)
		}
		if !errors.Is(err, io.EOF) {
			return "", err
		}
	}
	return "", errors.New("today's files lack the hash that Vault just made: check that the collector and Vault's shippers run and have caught up, and that auditor.audit_device names the device of the shipped file")
}

func (c *Check) readSenders(ctx context.Context, files []string) error {
	c.requests = map[string]request{}
	var fixed []string // only one device's copy of a request has a hash that we know
	stats, err := vaultlog.Scan(ctx, logscan.Source{Paths: files}, c.Filter, func(e *vaultlog.Entry) error {
		signed := slices.ContainsFunc(e.Items, func(it vaultlog.Item) bool { return it.Signed })
		if signed && c.isCurrent(e.Time) && e.Mount == "" && c.hasKey(e.Key) {
			c.requests[e.ID] = request{sender: e.Principal, at: e.Time, hasHead: audit.FindHead(e.Headers) != audit.Hash{}}
			if len(e.Items) == 1 && slices.Contains(c.fixedInputs, string(e.Items[0].Input)) {
				fixed = append(fixed, e.ID) // as from `signet vault check`, which writes no record
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	if len(c.requests) == 0 {
		c.Warning = stats.WrongNamespaceNote()
	}
	for _, id := range fixed {
		delete(c.requests, id)
	}
	return nil
}

// FindRecords returns the names of the replicas that are signing, as even an idle replica does.
func (c *Check) FindRecords(ctx context.Context) ([]string, error) {
	files, err := c.files("auditor.records", c.Records)
	if err != nil {
		return nil, err
	}

	a, err := c.readActivity(ctx, files)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(a.signers)), c.checkActivity(a)
}

// An activity is what today's records show about the replicas.
type activity struct {
	writers    map[string]bool             // true if a record is current
	signers    map[string]bool             // true if a current intent record names one of Check.Keys
	otherRings map[string]string           // the replica that last used each of the others
	keys       map[string][]string         // those that each replica last recorded as its own
	recorded   map[vaultlog.Principal]bool // one request is enough, because the newest records may be on their way
}

func (c *Check) readActivity(ctx context.Context, files []string) (activity, error) {
	a := activity{
		writers:    map[string]bool{},
		signers:    map[string]bool{},
		otherRings: map[string]string{},
		keys:       map[string][]string{},
		recorded:   map[vaultlog.Principal]bool{},
	}

	_, err := records.Read(ctx, logscan.Source{Paths: files}, nil, func(r *records.Record) error {
		if logged, ok := c.requests[string(r.RequestID)]; ok {
			a.recorded[logged.sender] = true
		}

		name := string(r.Replica)
		if strings.HasSuffix(name, audit.CommandsSuffix) {
			return nil
		}
		a.writers[name] = a.writers[name] || c.isCurrent(r.Time)
		if r.Event == audit.EventJWKS {
			full, _ := r.Full() // the job reports a record that cannot be read
			a.keys[name] = full.TransitKeys
		}
		if c.isCurrent(r.Time) && (r.Event == audit.EventToken || r.Event == audit.EventCanary) {
			known := c.hasKey(string(r.Ring))
			a.signers[name] = a.signers[name] || known
			if !known {
				a.otherRings[string(r.Ring)] = name
			}
		}
		return nil
	})
	return a, err
}

// checkActivity returns an error that lists where a disagrees with Vault's audit log or the
// configuration, or nil if it agrees and a replica is signing.
func (c *Check) checkActivity(a activity) (err error) {
	var silent, headless, unknown, unlisted, absent []string
	// Like the job, take a replica that uses none of the keys for another deployment's, unless all are so.
	anyOwn := slices.Contains(slices.Collect(maps.Values(a.signers)), true)
	for ring, name := range a.otherRings {
		if a.signers[name] || !anyOwn {
			unknown = append(unknown, ring)
		}
	}
	for name, keys := range a.keys {
		if a.signers[name] {
			unknown = append(unknown, slices.DeleteFunc(keys, c.hasKey)...)
		}
	}
	for sender, latest := range c.latestRequests() { // heads may just have been enabled
		switch name := sender.Name() + " from " + sender.RemoteAddress; {
		case !a.recorded[sender]:
			silent = append(silent, name)
		case !latest.hasHead:
			headless = append(headless, name)
		}
	}
	for name, current := range a.writers {
		if current && c.Replicas != nil && !slices.Contains(c.Replicas, name) {
			unlisted = append(unlisted, name)
		}
	}
	for _, name := range c.Replicas {
		if _, ok := a.writers[name]; !ok {
			absent = append(absent, name)
		}
	}

	if len(a.signers) == 0 {
		err = errors.New("today's files have no record of a signature in the last minute: check that a replica, its shipper and the collector run, and that the clocks agree")
	}
	for _, problem := range []error{
		problemOf(silent, "Vault signs for %s, but no records of those signatures arrive: if the host is yours, start its shipper; otherwise treat this as an incident"),
		problemOf(headless, "Vault's log has no head for the signatures of %s: have proxies pass and Vault log the X-Correlation-Id header (docs/deploy/vault.md#make-vault-log-heads)"),
		problemOf(unknown, "the records use %s, which this signet.yaml lacks: copy each new entry of rings or jwts from a replica's signet.yaml"),
		problemOf(unlisted, "records arrive from %s, which auditor.replicas does not list: if the replica is yours, add it"),
		problemOf(absent, "auditor.replicas lists %s, from which today's files have no records: check the name, the replica and its shipper"),
	} {
		err = archive.JoinErrors(err, problem)
	}
	return err
}

// latestRequests returns each sender's latest request.
func (c *Check) latestRequests() map[vaultlog.Principal]request {
	latest := map[vaultlog.Principal]request{}
	for _, r := range c.requests {
		if r.at.After(latest[r.sender].at) {
			latest[r.sender] = r
		}
	}
	return latest
}

// problemOf returns an error that names each of names once, or nil if there are none.
func problemOf(names []string, format string) error {
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return fmt.Errorf(format, strings.Join(slices.Compact(names), ", "))
}

func (c *Check) isCurrent(at time.Time) bool { return c.Start.Sub(at) < logscan.MaxSilence }

func (c *Check) hasKey(name string) bool {
	return slices.ContainsFunc(c.Keys, func(k reconcile.Key) bool { return k.Name == name })
}

// files returns the files that may have current lines, which around midnight are those of two days.
func (c *Check) files(setting string, pattern archive.Pattern) ([]string, error) {
	now := time.Now()
	files, err := pattern.Recent(now.Sub(c.Start)+logscan.MaxSilence, now)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("no file matches %s: check %s, the collector and the shipper", pattern.Glob(now), setting)
	}
	return files, nil
}

// CheckResults returns an error unless this user can use or create the directory for the results.
// It does not create it, because the job could not write to a directory that root owns.
func CheckResults(dir string) error {
	const readWriteSearch = 7
	switch err := syscall.Access(dir, readWriteSearch); {
	case errors.Is(err, syscall.ENOENT) && filepath.Dir(dir) != dir:
		return CheckResults(filepath.Dir(dir))
	case err != nil:
		return fmt.Errorf("auditor.results: cannot write to %s: %w; run this command as the job's user, and create the setting's own directory for that user", dir, err)
	}
	return nil
}
