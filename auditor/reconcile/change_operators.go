package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/internal/humanize"
)

// An Action is one legitimate request that concerns Signet's keys or permissions.
type Action struct {
	Time        time.Time          `json:"time"`
	Principal   vaultlog.Principal `json:"who"`
	Description string             `json:"what"` // a verb phrase
	RequestID   string             `json:"request_id"`
	// Changed is false for a request that Vault held for approval, and for a saved snapshot.
	Changed bool `json:"-"`
}

// Actions lists the actions in the audit period.
type Actions struct {
	Listed  []Action `json:"listed"`   // in chronological order
	Omitted int      `json:"left_out"` // number of actions beyond maxActions
	Changes int      `json:"-"`        // number of actions, listed or not, that changed Vault
	// Notes holds those of [Summary.Notes] that summarize the actions, including the omitted ones.
	Notes []string `json:"-"`
}

const maxActions = 1000

// operatorActions collects legitimate changes to Signet's keys and permissions, which are
// reported individually in [Summary.Actions] and summarized in notes.
type operatorActions struct {
	cfg      *Config
	profile  *logProfile
	replicas *replicas

	result      Actions // complete after finish
	actions     []operatorAction
	outOfPeriod []operatorAction // kept because later log entries may show that these actions are misdated
}

type operatorAction struct {
	principal   vaultlog.Principal
	description string
	count       int
	held, read  bool

	// Details of the first request that performed the action.
	requestID string
	at        time.Time
	location  logscan.Location
}

// add records an operator's request. The description is a verb phrase, such as "imported
// the key github-app".
func (o *operatorActions) add(e *vaultlog.Entry, description string) {
	if !e.Duplicate {
		o.addAction(newAction(e, description))
	}
}

func newAction(e *vaultlog.Entry, description string) *operatorAction {
	if e.Held {
		description = "sent a request to " + e.Path + " that Vault held for approval"
	}
	return &operatorAction{
		principal:   e.Principal,
		description: description,
		held:        e.Held,
		read:        isRead(e),
		requestID:   e.ID,
		at:          e.Time,
		location:    e.Location,
	}
}

func (o *operatorActions) addAction(action *operatorAction) {
	switch {
	case o.cfg.inPeriod(action.at):
		o.count(action)
	case len(o.outOfPeriod) < maxFindings:
		o.outOfPeriod = append(o.outOfPeriod, *action)
	}
}

func (o *operatorActions) count(action *operatorAction) {
	changed := !action.held && !action.read
	if changed {
		o.result.Changes++
	}
	if all := &o.result; len(all.Listed) < maxActions {
		all.Listed = append(all.Listed, Action{
			Time:        action.at.UTC(),
			Principal:   action.principal,
			Description: action.description,
			RequestID:   action.requestID,
			Changed:     changed,
		})
	} else {
		all.Omitted++
	}

	i := slices.IndexFunc(o.actions, func(other operatorAction) bool {
		return other.principal.Name() == action.principal.Name() && other.principal.RemoteAddress == action.principal.RemoteAddress && other.description == action.description
	})
	if i < 0 {
		i = len(o.actions)
		o.actions = append(o.actions, *action)
	}
	o.actions[i].count++
}

func (o *operatorActions) finish(notes *notes) {
	for i := range o.outOfPeriod {
		if action := &o.outOfPeriod[i]; o.profile.isMisdated(action.location, action.at) {
			o.count(action)
		}
	}

	all := &o.result
	slices.SortStableFunc(all.Listed, func(a, b Action) int { return a.Time.Compare(b.Time) })
	for i := range all.Listed {
		o.replicas.dropSpoofedHost(&all.Listed[i].Principal)
	}

	for i := range o.actions {
		action := &o.actions[i]
		o.replicas.dropSpoofedHost(&action.principal)
		identity, address := cmp.Or(action.principal.Name(), "an unknown identity"), cmp.Or(action.principal.RemoteAddress, "an unknown address")
		times := ""
		if action.count > 1 {
			times = fmt.Sprintf(" %d times, first", action.count)
		}
		note := fmt.Sprintf("%s %s%s at %s from %s (request %s)", identity, action.description, times, humanize.Time(action.at), address, action.requestID)
		switch {
		case action.held:
			notes.add(note)
		case action.read:
			notes.addAs(RoutineNote, note)
		default:
			notes.addAs(ChangeNote, note)
		}
		all.Notes = append(all.Notes, note)
	}
}
