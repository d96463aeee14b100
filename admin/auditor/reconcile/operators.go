package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
)

// operatorActions collects legitimate changes to Signet's keys and permissions, for the notes.
type operatorActs struct {
	*shared

	all          []operatorAct
	ofOtherTimes []operatorAct // later entries may show that one is misdated
}

type operatorAct struct {
	who   vaultlog.Who
	what  string
	count int

	// The first such request.
	requestID string
	at        time.Time
	place     logscan.Place
}

// add adds a request. description is a verb phrase, such as "rotated the key es".
func (o *operatorActs) add(e *vaultlog.Entry, what string) {
	act := operatorAct{who: e.Who, what: what, requestID: e.ID, at: e.Time, place: e.Place}
	switch {
	case e.Duplicate:
	case o.cfg.isJudged(e.Time):
		o.count(&act)
	case len(o.ofOtherTimes) < maxFindings:
		o.ofOtherTimes = append(o.ofOtherTimes, act)
	}
}

func (o *operatorActs) count(act *operatorAct) {
	i := slices.IndexFunc(o.all, func(one operatorAct) bool {
		return one.who.Name() == act.who.Name() && one.who.RemoteAddress == act.who.RemoteAddress && one.what == act.what
	})
	if i < 0 {
		i = len(o.all)
		o.all = append(o.all, *act)
	}
	o.all[i].count++
}

func (o *operatorActs) finish() {
	for i := range o.ofOtherTimes {
		if act := &o.ofOtherTimes[i]; o.whole.isMisdated(act.place, act.at) {
			o.count(act)
		}
	}
	for i := range o.all {
		one := &o.all[i]
		o.replicas.dropBorrowedHost(&one.who)
		login, address := cmp.Or(one.who.Name(), "an unknown identity"), cmp.Or(one.who.RemoteAddress, "an unknown address")
		times := ""
		if one.count > 1 {
			times = fmt.Sprintf(" %d times, first", one.count)
		}
		o.notes.add(fmt.Sprintf("%s %s%s at %s from %s (request %s)", login, one.what, times, logmerge.FormatTime(one.at), address, one.requestID))
	}
}
