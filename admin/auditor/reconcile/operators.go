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
type operatorActions struct {
	*shared

	all         []operatorAction
	outOfPeriod []operatorAction // later entries may show that one is misdated
}

type operatorAction struct {
	who         vaultlog.Who
	description string
	count       int

	// The first such request.
	requestID string
	at        time.Time
	location  logscan.Place
}

// add adds a request. description is a verb phrase, such as "rotated the key es".
func (o *operatorActions) add(e *vaultlog.Entry, description string) {
	act := operatorAction{who: e.Who, description: description, requestID: e.ID, at: e.Time, location: e.Place}
	switch {
	case e.Duplicate:
	case o.cfg.inPeriod(e.Time):
		o.count(&act)
	case len(o.outOfPeriod) < maxFindings:
		o.outOfPeriod = append(o.outOfPeriod, act)
	}
}

func (o *operatorActions) count(act *operatorAction) {
	i := slices.IndexFunc(o.all, func(one operatorAction) bool {
		return one.who.Name() == act.who.Name() && one.who.RemoteAddress == act.who.RemoteAddress && one.description == act.description
	})
	if i < 0 {
		i = len(o.all)
		o.all = append(o.all, *act)
	}
	o.all[i].count++
}

func (o *operatorActions) finish() {
	for i := range o.outOfPeriod {
		if act := &o.outOfPeriod[i]; o.profile.isMisdated(act.location, act.at) {
			o.count(act)
		}
	}
	for i := range o.all {
		one := &o.all[i]
		o.replicas.dropSpoofedHost(&one.who)
		login, address := cmp.Or(one.who.Name(), "an unknown identity"), cmp.Or(one.who.RemoteAddress, "an unknown address")
		times := ""
		if one.count > 1 {
			times = fmt.Sprintf(" %d times, first", one.count)
		}
		o.notes.add(fmt.Sprintf("%s %s%s at %s from %s (request %s)", login, one.description, times, logmerge.FormatTime(one.at), address, one.requestID))
	}
}
