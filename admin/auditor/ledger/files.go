package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"signet/admin/auditor/reconcile"
	"signet/internal/regularfile"
	"signet/internal/wait"
)

// Version is the format version of a result file.
const Version = 1

const fileLayout = time.DateOnly + ".json"

// Load returns the days from since that have ended by until, oldest first. It starts earlier if
// dir has an earlier result, so that changing since cannot drop an open day.
func Load(dir string, since, until time.Time) ([]*Day, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	stored := map[string]*Day{}
	for _, entry := range entries {
		midnight, err := time.Parse(fileLayout, entry.Name())
		if err != nil {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		d, err := read(path)
		if err != nil {
			d = newDay(midnight)
			d.damaged = true
			d.Error = fmt.Sprintf("cannot use %s: %v; restore it, or delete it, which forgets the day's earlier findings", path, err)
		}
		stored[d.Date()] = d
		if d.From.Before(since) {
			since = d.From
		}
	}

	days := []*Day{} // encodes as [], not null
	for next := newDay(since); !next.End().After(until); next = newDay(next.End()) {
		d := stored[next.Date()]
		if d == nil {
			d = next
		}
		if d.From.After(next.From) { // since was moved back, so the result covers too little
			d.From = next.From
			d.State = Open
		}
		days = append(days, d)
	}
	return days, nil
}

func newDay(from time.Time) *Day {
	return &Day{V: Version, From: from.UTC(), State: Open}
}

func read(path string) (*Day, error) {
	text, err := os.ReadFile(path) //nolint:gosec // G304: the configuration names the directory
	if err != nil {
		return nil, errors.Unwrap(err) // the caller adds the path
	}
	var d Day
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, err
	}
	clean := d.State == Clean && d.Verdict == reconcile.Clean && !d.HasMisuse()
	accepted := d.State == Accepted && len(d.Acceptances) > 0
	switch {
	case d.V != Version:
		return nil, fmt.Errorf("got format version %d, want %d", d.V, Version)
	case d.From.Format(fileLayout) != filepath.Base(path):
		return nil, fmt.Errorf("it is the result of %s", d.Date())
	case d.State != Open && !clean && !accepted:
		return nil, fmt.Errorf("the state %q does not match the result", d.State)
	}
	return &d, nil
}

// Save atomically replaces the day's file in dir.
func (d *Day) Save(dir string) error {
	path := filepath.Join(dir, d.From.Format(fileLayout))
	return regularfile.CreateReadable(path, func(w io.Writer) error {
		return json.NewEncoder(w).Encode(d)
	})
}

// Lock creates dir if necessary, and locks it. While another run holds the lock, it calls waiting
// once a second.
func Lock(ctx context.Context, dir string, waiting func()) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	f, err := os.Open(dir) //nolint:gosec // G304: the configuration names the directory
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || ctx.Err() != nil {
			return nil, errors.Join(fmt.Errorf("locking %s: %w", dir, err), f.Close())
		}
		waiting()
		wait.Sleep(ctx, time.Second)
	}
}
