package ledger

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"signet/auditor/archive"
	"signet/auditor/reconcile"
	"signet/internal/regularfile"
	"signet/internal/wait"
)

// Version is the format version of a result file.
const Version = 1

// DeliveryTime is how long after its end a day is first listed by default, so that its last lines
// can arrive.
const DeliveryTime = time.Hour

const fileLayout = time.DateOnly + ".json"

// A file is the stored form of a [history].
type file struct {
	*Day

	Shown map[reconcile.Kind]shownKeys `json:"shown,omitempty"`
	Files []string                     `json:"files,omitzero"` // [Day.stamps]

	Adopted bool `json:"adopted,omitempty"` // [Day.adopted]
	Tokens  *int `json:"tokens,omitempty"`  // [Day.tokens]

	Bound    kindsByID `json:"bound,omitempty"`          // [Day.bound]
	Accepted kindsByID `json:"accepted_kinds,omitempty"` // [history.acceptedKinds]
}

type shownKeys struct {
	IDs     []string `json:"ids,omitempty"`
	Digests []string `json:"digests,omitempty"`
}

// Load returns the days from since that have ended by until, oldest first. A day without a result
// is open. Load starts earlier if dir has an earlier result, so that changing since cannot drop an
// open day, unless that day [Day.PrecedesLogs]. If since is zero and dir has no result, it returns
// only the last day.
func Load(dir string, since, until time.Time) ([]*Day, error) {
	all, err := loadStored(dir)
	if err != nil {
		return nil, err
	}

	stored, configured := map[string]*Day{}, !since.IsZero()
	for _, d := range all {
		stored[d.Date()] = d
		latest := d.From
		if configured && d.PrecedesLogs() {
			latest = newDay(d.LogsBegin).End() // the days after it may be waiting
		}
		if since.IsZero() || latest.Before(since) {
			since = latest
		}
	}

	if since.IsZero() && len(stored) == 0 {
		since = until.UTC().Truncate(24*time.Hour).AddDate(0, 0, -1)
	}
	if since.Year() < archive.MinYear {
		return nil, fmt.Errorf("the first day would be %s: correct auditor.since, and delete any result of that day", since.Format(time.DateOnly))
	}

	days := []*Day{} // encodes as [], not null
	for next := newDay(since); !next.End().After(until); next = newDay(next.End()) {
		d := cmp.Or(stored[next.Date()], next)
		if !d.From.Equal(next.From) { // since was moved, so the result covers another time
			d.From, d.State, d.Tried = next.From, Open, time.Time{}
		}
		days = append(days, d)
	}
	return days, nil
}

// loadStored returns the days that have a file in dir, oldest first.
func loadStored(dir string) (days []*Day, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	for _, entry := range entries {
		midnight, err := time.Parse(fileLayout, entry.Name())
		if err != nil {
			continue
		}

		d := newDay(midnight)
		if f, err := read(d.path(dir)); err != nil {
			d.markUnreadable(dir, err)
		} else {
			d = f.Day
		}
		days = append(days, d)
	}
	return days, nil
}

func (d *Day) path(dir string) string { return filepath.Join(dir, d.From.Format(fileLayout)) }

var errNewer = errors.New("a newer version of Signet wrote it")

func (d *Day) markUnreadable(dir string, cause error) {
	remedy := "restore it, or delete it, which forgets the day's earlier findings"
	switch {
	case errors.Is(cause, errNewer):
		remedy = "use that version"
	case errors.Is(cause, os.ErrPermission):
		remedy = "run the command as the job's user, and let that user read the file"
	}
	d.State, d.unreadable = Open, true
	d.Error = fmt.Sprintf("cannot use %s: %v; %s", d.path(dir), cause, remedy)
}

func read(path string) (*file, error) {
	text, err := os.ReadFile(path) //nolint:gosec // G304: the configuration names the directory
	if err != nil {
		return nil, errors.Unwrap(err) // the caller adds the path
	}

	f := &file{Day: &Day{}}
	err = json.Unmarshal(text, f)
	f.From = f.From.UTC()
	f.stamps, f.adopted, f.tokens, f.bound = f.Files, f.Adopted, f.Tokens, f.Bound
	switch {
	case f.V > Version: // its members may have other types
		return nil, errNewer
	case err != nil:
		return nil, err
	case f.V != Version:
		return nil, fmt.Errorf("got format version %d, want %d", f.V, Version)
	case f.From.Format(fileLayout) != filepath.Base(path):
		return nil, fmt.Errorf("it is the result of %s", f.Date())
	case !f.isConsistent():
		return nil, fmt.Errorf("the state %q does not match the result", f.State)
	}

	f.recoverSigners()
	return f, nil
}

// isConsistent reports whether the rest of the result allows its state.
func (d *Day) isConsistent() bool {
	resolved := d.Verdict == reconcile.Clean && len(d.Findings)+len(d.Earlier) == 0
	_, whole := d.Acceptances[d.ID]
	switch d.State {
	case Open:
		return true
	case Clean:
		return resolved
	case Accepted:
		return whole || (resolved && len(d.Acceptances) > 0)
	}
	return false
}

// loadHistory returns the history of d. It returns nil if d is, or turns out to be, unreadable.
func loadHistory(dir string, d *Day) *history {
	f, err := read(d.path(dir))
	if errors.Is(err, os.ErrNotExist) {
		f = &file{}
	} else if err != nil {
		d.markUnreadable(dir, err)
	}
	if d.unreadable {
		return nil
	}

	h := &history{Day: d, shown: map[key]bool{}, acceptedKinds: kindsByID{}}
	maps.Copy(h.acceptedKinds, f.Accepted)
	for kind, keys := range f.Shown {
		for _, id := range keys.IDs {
			h.shown[key{kind: kind, id: id}] = true
		}
		for _, sum := range keys.Digests {
			h.shown[key{kind: kind, digest: sum}] = true
		}
	}

	for _, listed := range slices.Concat(d.Findings, d.Earlier) { // saving them may have failed
		if listed.ID != "" || listed.Digest != "" {
			h.shown[listed.key()] = true
		}
	}
	return h
}

// save atomically replaces the day's file in dir.
func (h *history) save(dir string) error {
	f := file{
		Day:      h.Day,
		Shown:    map[reconcile.Kind]shownKeys{},
		Files:    h.stamps,
		Adopted:  h.adopted,
		Tokens:   h.tokens,
		Bound:    h.bound,
		Accepted: h.acceptedKinds,
	}
	for k := range h.shown {
		keys := f.Shown[k.kind]
		if k.id != "" {
			keys.IDs = append(keys.IDs, k.id)
		} else {
			keys.Digests = append(keys.Digests, k.digest)
		}
		f.Shown[k.kind] = keys
	}
	for _, keys := range f.Shown {
		slices.Sort(keys.IDs)
		slices.Sort(keys.Digests)
	}

	if err := replaceFile(h.path(dir), func(w io.Writer) error { return json.NewEncoder(w).Encode(f) }); err != nil {
		return fmt.Errorf("saving the result of %s: %w", h.Date(), err)
	}
	return nil
}

// replaceFile is a variable because this package's tests save too often to wait for the disk.
var replaceFile = replaceDurably

// replaceDurably also syncs the directory, so that a power failure cannot take back a finding.
func replaceDurably(path string, write func(io.Writer) error) error {
	if err := regularfile.CreateReadable(path, write); err != nil {
		return err
	}
	f, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	_ = f.Sync() // some file systems cannot sync a directory
	return f.Close()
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
			_ = f.Close() // read-only
			return nil, fmt.Errorf("locking %s: %w", dir, err)
		}
		waiting()
		wait.Sleep(ctx, time.Second)
	}
}
