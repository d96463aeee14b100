package ledger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"signet/auditor/archive"
)

// Prepare opens the closed days whose own files have changed, and saves the first day. It must
// precede [Run.Do]. A day whose files cannot be listed stays closed, but causes an error.
func (r *Run) Prepare(days []*Day) (err error) {
	var listErr error
	files := r.Files()
	for i, d := range days {
		// The oldest file marks the start, so that a later `since` cannot drop days that are waiting.
		save := i == 0 && d.State == Open && d.Tried.IsZero()
		if d.State != Open {
			stamps, newest, err := files.stamp(d)
			if err != nil && listErr == nil { // one cause can affect years of days
				listErr = fmt.Errorf("looking for new lines of %s: %w", d.Date(), err)
			}
			switch {
			case d.stamps == nil: // the files' times say nothing, because 0.21.0 did not require keeping them
				if err == nil {
					d.stamps, d.adopted = stamps, true
					save = true
				}
			case d.hasChanged(stamps, newest):
				d.State, d.Tried = Open, time.Time{}
				save = true
			}
		}
		if !save {
			continue
		}
		if h := loadHistory(r.Dir, d); h != nil {
			err = errors.Join(err, h.save(r.Dir))
		}
	}
	return errors.Join(listErr, err)
}

// Files finds the own files of days. It may not see changes after its first use.
type Files struct{ vaultLog, records *archive.Index }

// Files returns the files of r's logs.
func (r *Run) Files() Files { return Files{archive.NewIndex(r.VaultLog), archive.NewIndex(r.Records)} }

// IsCurrent reports whether a closed day's own files are known not to have changed since its check.
func (f Files) IsCurrent(d *Day) bool {
	stamps, newest, err := f.stamp(d)
	return err == nil && !d.hasChanged(stamps, newest)
}

// stamp returns a stamp for each of d's own files, and their newest modification time. A stamp
// reveals a file that arrives with an old modification time, and stays the same when the archive
// moves and compresses the file.
func (f Files) stamp(d *Day) (stamps []string, newest time.Time, err error) {
	stamps = []string{}
	for _, index := range []*archive.Index{f.vaultLog, f.records} {
		files, listErr := index.Day(d.From)
		err = archive.JoinErrors(err, listErr)
		for _, path := range files {
			info, err := os.Stat(path)
			if err != nil { // it is being archived, so the next run finds it
				continue
			}
			name := strings.ToValidUTF8(strings.TrimSuffix(filepath.Base(path), ".gz"), "\ufffd") // as JSON saves it
			stamps = append(stamps, fmt.Sprint(name, " ", info.ModTime().Unix()))
			if info.ModTime().After(newest) {
				newest = info.ModTime()
			}
		}
	}
	slices.Sort(stamps)
	return stamps, newest, err
}

// hasChanged reports whether one of the files is new or has changed. A file that is gone is no
// change, because old logs are deleted.
func (d *Day) hasChanged(stamps []string, newest time.Time) bool {
	isNew := func(stamp string) bool {
		_, found := slices.BinarySearch(d.stamps, stamp)
		return !found
	}
	return slices.ContainsFunc(stamps, isNew) || (!d.adopted && newest.After(d.Checked))
}
