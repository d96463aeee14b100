package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"signet/auditor/archive"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
)

// A Run reconciles open days and saves their results. Its caller must hold the [Lock].
type Run struct {
	Dir     string
	MaxDays int
	// Accepted is the [reconcile.Config.Accepted] that Reconcile uses. Each entry must have a name
	// and a reason; see acceptfile.List.RequireNames. It must come from [Bind].
	Accepted reconcile.Acceptances
	// Reconcile evaluates a day, with sought as [reconcile.Config.Sought]. An error leaves the day
	// open, and cannot be accepted.
	Reconcile func(d *Day, sought []string) (*reconcile.Result, error)
	// VaultLog, Records and Filter select what Reconcile reads. A pattern is empty if the log's paths
	// have no dates.
	VaultLog, Records archive.Pattern
	Filter            vaultlog.Filter
	// History is how far before a day Reconcile reads the records. It is zero if that is unknown.
	History time.Duration
	// Finished is called with each day's outcome before the next day starts, because the other days
	// may take hours, or get the process killed.
	Finished func(*Day)
	Now      func() time.Time
}

// Do updates days, which [Load] returned. If it cannot save a result, it continues and then returns
// the error, so that a full disk does not hide findings.
func (r *Run) Do(ctx context.Context, days []*Day) (err error) {
	attempted := map[*Day]bool{}
	for range r.MaxDays {
		i := nextDue(days, attempted)
		if i < 0 || ctx.Err() != nil {
			break
		}
		attempted[days[i]] = true
		err = errors.Join(err, r.attempt(ctx, days, i))
		r.Finished(days[i])
	}
	return err
}

// nextDue returns the index of the open day to reconcile next, or -1. The newest day comes first,
// and then those that were reopened or never tried. The others take turns, so that none can block
// the rest.
func nextDue(days []*Day, attempted map[*Day]bool) int {
	next := -1
	for i, d := range slices.Backward(days) {
		switch {
		case d.State != Open || d.unreadable || (attempted[d] && !d.Tried.IsZero()):
		case i == len(days)-1:
			return i
		case next < 0 || d.Tried.Before(days[next].Tried):
			next = i
		}
	}
	return next
}

// attempt reconciles days[i]. It returns an error only if it cannot save the outcome.
func (r *Run) attempt(ctx context.Context, days []*Day, i int) error {
	h := loadHistory(r.Dir, days[i])
	if h == nil {
		return nil
	}
	// Save first, so that a day that gets the process killed goes to the back of the queue.
	h.Tried, h.Error, h.Recheck = r.Now().UTC(), "the last attempt has not finished", nil
	_ = h.save(r.Dir) // the second call reports a lasting error

	stamps, _, _ := r.Files().stamp(h.Day) // Reconcile reports an error
	result, err := r.Reconcile(h.Day, h.sought())
	if err == nil {
		h.stamps, h.adopted = stamps, false
		h.update(result, r.Accepted)
	}

	// A closed day is seldom read again, so it may close only once the earlier days have what it saw.
	for j := i - 1; err == nil && j >= 0; j-- {
		misuse := misuseIn(days[j], result)
		if j < i-1 || r.History == 0 {
			misuse = r.lateMisuse(ctx, misuse, days[j], days[j+1], days[i])
		}
		err = r.passBack(days[j], misuse)
	}
	if err != nil {
		h.State, h.Error = Open, err.Error()
	}
	return h.save(r.Dir)
}

// passBack saves the misuse in d that a later day's result shows.
func (r *Run) passBack(d *Day, misuse []*reconcile.Finding) error {
	if len(misuse) == 0 {
		return nil
	}
	h := loadHistory(r.Dir, d)
	if h == nil {
		return fmt.Errorf("the logs show possible misuse on %s, whose result must be restored or deleted first", d.Date())
	}
	if !h.reopen(misuse) {
		return nil
	}
	return h.save(r.Dir)
}
