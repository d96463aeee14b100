package watch

import (
	"cmp"
	"slices"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
)

// An Alarm is a finding that the watch remembers. Only some alarms page; see [Alarm.Pages].
type Alarm struct {
	ledger.Finding

	Level reconcile.Certainty `json:"level"`
	// Command is [reconcile.Finding.Command].
	Command string `json:"command,omitempty"`
	// Last is set if the alarm also stands for its sender's further findings, up to that time.
	Last time.Time `json:"last,omitzero"`
	Seen time.Time `json:"seen"` // by the first round that found it
	// Raised is set once the alarm no longer waits for late lines.
	Raised bool `json:"raised"`
	// Early is [reconcile.Finding.CanBeAcceptedEarly].
	Early bool `json:"early,omitempty"`

	// From begins the period in which to evaluate the finding again, as a round last did at Checked.
	From    time.Time `json:"from"`
	Checked time.Time `json:"checked"`
}

// Pages reports whether a needs a person now.
func (a *Alarm) Pages() bool { return a.Raised && a.Level.Pages() }

// isDue reports whether a round should evaluate a again. The pauses grow with the lines that such a
// round must read, so waiting has a constant cost.
func (a *Alarm) isDue(now time.Time) bool {
	const waitsPerAge = 8
	final := a.Level == reconcile.Proven || (a.Level == reconcile.Unchecked && a.Raised)
	age := a.Checked.Sub(latest(a.Seen, a.From)) // From advances as the first missing lines arrive
	return !final && now.Sub(a.From) <= Reach && now.Sub(a.Checked) >= age/waitsPerAge
}

// covers reports whether a stands for the finding of b.
func (a *Alarm) covers(b *Alarm) bool {
	g := b.group()
	g.who = a.Who // spans compares the senders
	return a.isAbout(b) || (a.group() == g && a.spans(b))
}

func (a *Alarm) isAbout(b *Alarm) bool {
	return a.ID == b.ID && a.includes(b.Who) && reconcile.ScopeOf(a.ID, a.Kind, a.Time) == reconcile.ScopeOf(b.ID, b.Kind, b.Time)
}

// spans reports whether b has a's sender, and lies between a's first and last finding.
func (a *Alarm) spans(b *Alarm) bool {
	return a.includes(b.Who) && !b.Time.Before(a.Time) && !b.Time.After(a.Last)
}

func (a *Alarm) includes(sender string) bool { return a.Who == sender || a.Who == otherSenders }

// A group holds the alarms that share a limit, so that one sender cannot push another out of view.
type group struct {
	level reconcile.Certainty
	kind  reconcile.Kind
	who   string
}

func (a *Alarm) group() group {
	if a.Level == reconcile.LinesMissing {
		return group{level: a.Level, who: a.Who}
	}
	return group{level: a.Level, kind: a.Kind, who: a.Who}
}

const (
	maxPerGroup = 20
	// maxAlarms bounds the state and the metrics. Beyond it, no group grows, and further senders
	// count as one.
	maxAlarms    = 1000
	otherSenders = "other senders"
)

// A listing collects alarms up to the limits.
type listing struct {
	alarms []Alarm
	groups map[group][]int // indexes into alarms
}

func (l *listing) append(a *Alarm) {
	l.groups[a.group()] = append(l.groups[a.group()], len(l.alarms))
	l.alarms = append(l.alarms, *a)
}

// add lists a, unless it is listed. If its group is full, the group's last alarm stands for a too.
// One alarm is enough for a sender's missing lines.
func (l *listing) add(a *Alarm, last time.Time) {
	crowded := len(l.alarms) >= maxAlarms
	if crowded && l.groups[a.group()] == nil {
		a.Who = otherSenders
	}
	limit, listed := maxPerGroup, l.groups[a.group()]
	if a.Level == reconcile.LinesMissing {
		limit = 1
		a.ID = "missing:" + a.Time.UTC().Format("2006-01-02T15:04:05")
	}

	switch known := slices.ContainsFunc(listed, func(i int) bool { return l.alarms[i].isAbout(a) }); {
	case known && limit > 1:
	case len(listed) == 0 || (len(listed) < limit && !crowded):
		l.append(a)
	default:
		full := &l.alarms[listed[len(listed)-1]]
		full.Last = latest(full.Last, last)
	}
}

// Release drops the alarms that a person has accepted, and those whose day has closed. A clean day
// does not release misuse, because someone has then removed the evidence.
func (s *State) Release(accepted reconcile.Acceptances, days []*ledger.Day) {
	s.Alarms = slices.DeleteFunc(s.Alarms, func(a Alarm) bool {
		_, ok := accepted.Find(a.ID, a.Kind, a.Time)
		return ok || s.isEnded(&a) || slices.ContainsFunc(days, a.isReleasedBy)
	})
}

func (s *State) isEnded(a *Alarm) bool {
	return slices.ContainsFunc(s.ended, func(e ended) bool { return e.covers(a) })
}

func (a *Alarm) isReleasedBy(d *ledger.Day) bool {
	at := cmp.Or(a.Last, a.Time)
	if d.State == ledger.Open || at.Before(d.From) || !at.Before(d.End()) {
		return false
	}
	_, whole := d.Acceptances[d.ID]
	shown := d.Checked.After(a.Seen) || slices.ContainsFunc(d.Listed(), func(f ledger.Finding) bool { return f.ID == a.ID })
	return a.Level != reconcile.Proven || (whole && shown)
}
