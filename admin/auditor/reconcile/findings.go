package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/vaultlog"
	"signet/internal/shellword"
)

// maxFindings bounds how many findings are kept of each kind, and how many requests a finding names, because a login with
// the right to sign can cause any number. Further ones are only counted.
const maxFindings = 100_000

type findings struct {
	*shared

	kept         map[Kind][]*Finding // the summary also counts those that were not kept
	sums         map[sumID]*Finding
	accepted     []*Finding // an auditor has accepted their requests
	ofOtherTimes []Finding  // than the judged one
}

// sumID is what the requests have in common that one finding sums up.
type sumID struct {
	kind                             Kind
	role, displayName, address, what string
}

// add adds a finding. If its time is not judged, it waits for judgeOutside: later lines may show that it is misdated.
func (fs *findings) add(f *Finding) {
	switch {
	case fs.cfg.isJudged(f.Time):
		fs.keep(f)
	case fs.whole.isMisdated(f.place, f.Time):
		f.Description += "; the line has another date than those around it"
		fs.keep(f)
	case f.Kind.IndicatesMisuse() && len(fs.ofOtherTimes) < maxFindings:
		fs.ofOtherTimes = append(fs.ofOtherTimes, *f)
	}
}

// judgeOutside asks the whole log once more about the findings outside the judged time.
func (fs *findings) judgeOutside() {
	waiting := fs.ofOtherTimes
	fs.ofOtherTimes = nil
	for i := range waiting {
		if fs.whole.hasAnswers && !fs.cfg.isAccepted(waiting[i].RequestID) {
			fs.add(&waiting[i])
		}
	}
	fs.noteOutside()
}

// noteOutside adds a note for each login and act that would be a finding at another time. Logs hold several days, and one
// old theft must not fail them all.
func (fs *findings) noteOutside() {
	for i := range fs.ofOtherTimes {
		fs.replicas.dropBorrowedHost(&fs.ofOtherTimes[i].Principal)
	}
	rows := Timeline(fs.ofOtherTimes)
	for i := range rows[:min(len(rows), maxNamed)] {
		r := &rows[i]
		by := ""
		if r.Address != "" {
			by = " by " + cmp.Or(r.Identity, "an unknown login") + " from " + r.Address
		}
		fs.notes.add(fmt.Sprintf("outside the judged time, first at %s: %d of %s%s: %s", logmerge.FormatTime(r.First), r.Count, r.Kind, by, r.Description))
	}
	fs.notes.addCount("outside the judged time are %d more such acts: compare without --since and --until", len(rows)-maxNamed)
}

// keep counts a finding, unless an auditor has accepted its request. A finding that only a record shows cannot be accepted:
// its request id comes from the record, and an account that can write records can write any id.
func (fs *findings) keep(f *Finding) {
	f.Time = f.Time.UTC()
	if f.isUnanswered && !fs.whole.hasAnswers { // requests without an answer are read last, so hasAnswers is final
		f.Kind = NotEvaluated // Vault may have refused it
	}
	isOnlyRecorded := f.Record != "" && f.Log == ""
	if !isOnlyRecorded && fs.cfg.isAccepted(f.RequestID) {
		fs.accept(f)
		return
	}
	if f.isUndeclared() {
		fs.summary.Undeclared++
	}
	fs.summary.Findings[f.Kind]++
	if len(fs.kept[f.Kind]) < maxFindings {
		fs.kept[f.Kind] = append(fs.kept[f.Kind], f)
	}
}

func (fs *findings) accept(f *Finding) {
	fs.summary.Accepted++
	if len(fs.accepted) < maxFindings {
		f.Message = f.Description
		f.Reason = fs.cfg.Accepted[f.RequestID].Reason
		f.AcceptedBy = fs.cfg.Accepted[f.RequestID].By
		fs.accepted = append(fs.accepted, f)
	}
}

// declaredKinds are the kinds of findings about requests that a replica has declared, if not rightly. Its login is in
// order.
var declaredKinds = []Kind{ExtraItem, WrongVersion, DeclaredLate, BrokenAnchor}

// commandToEnd returns the command that revokes the secret id of the finding's login; "" if the login need not end, or if
// Vault's log does not have the host of the secret id.
func (c *Config) commandToEnd(f *Finding) string {
	needsEnd := f.Kind.IndicatesMisuse() && !slices.Contains(declaredKinds, f.Kind)
	if !needsEnd || f.Principal.Host == "" || !c.isOwn(&f.Principal) {
		return ""
	}
	command := "signet vault secret-id revoke --for " + shellword.Quote(f.Principal.Host)
	if strings.EqualFold(f.Principal.Role, c.Interest.Name.Keeper()) {
		command += " --keeper"
	}
	if c.Rules.Config != nil {
		command += " --config " + shellword.Quote(c.Rules.Config.File)
	}
	return command
}

// addToSum adds n signatures or requests to the finding that sums up what a login did from an address.
func (fs *findings) addToSum(kind Kind, e *vaultlog.Entry, n int, what string) {
	if !fs.cfg.isJudged(e.Time) || fs.cfg.isAccepted(e.ID) {
		f := newFinding(kind, e, what)
		f.Count = n
		fs.add(f)
		return
	}
	id := sumID{kind: kind, role: e.Role, displayName: e.DisplayName, address: e.RemoteAddress, what: what}
	f := fs.sums[id]
	if f == nil {
		f = newFinding(kind, e, what)
		f.Key = e.Key
		fs.sums[id] = f
		fs.add(f)
	}
	f.addRequest(e, n)
}

func newSignatureFinding(r *signRequest, item int, kind Kind, what string) *Finding {
	f := newFinding(kind, &r.Entry, what)
	f.Item = &item
	f.Key = r.Key
	f.KeyVersion = r.version
	return f
}

// addSignatures adds a finding for each of the last n signatures of a request.
func (fs *findings) addSignatures(r *signRequest, n int, kind Kind, what string) {
	for item := r.signed - n; item < r.signed; item++ {
		fs.add(newSignatureFinding(r, item, kind, what))
	}
}

// addUnsigned adds a finding for each of the last n issued tokens of a batch.
func (fs *findings) addUnsigned(b *batch, n int) {
	for i := len(b.declared) - 1; i >= 0 && n > 0; i-- {
		d := &b.declared[i]
		if !d.isIssued {
			continue
		}
		n--
		fs.add(&Finding{
			Kind: UnsignedRecord, Time: b.at, Key: b.key, KeyVersion: b.version, RequestID: b.requestID,
			Record: d.place.String(), Replica: b.by.name, Seq: d.seq, JTI: d.jti, ClientID: d.clientID,
			Description: "the records say that this token was issued, and Vault's log has no such signature",
		})
	}
}

func (fs *findings) allAccepted() []Finding {
	all := []Finding{} // in JSON, not null
	for _, f := range fs.accepted {
		fs.replicas.dropBorrowedHost(&f.Principal)
		all = append(all, f.encodable())
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return a.Time.Compare(b.Time) })
	return all
}

// all returns the findings for the result, each with its advice.
func (fs *findings) all() []Finding {
	all := []Finding{} // in JSON, not null
	for _, kind := range Kinds {
		kept := fs.kept[kind]
		slices.SortStableFunc(kept, func(a, b *Finding) int {
			return cmp.Or(a.Time.Compare(b.Time), strings.Compare(a.Log, b.Log), strings.Compare(a.Record, b.Record))
		})
		for _, f := range kept {
			fs.replicas.dropBorrowedHost(&f.Principal)
			f.Message = f.Description + ": " + f.Kind.Advice()
			f.Command = fs.cfg.commandToEnd(f)
			all = append(all, f.encodable())
		}
	}
	return all
}

// encodable returns a copy of f without the timestamps that RFC 3339 cannot express. One
// such timestamp would make the whole result fail to encode.
func (f *Finding) encodable() Finding {
	out := *f
	for _, at := range []*time.Time{&out.Time, &out.Last} {
		if year := at.UTC().Year(); year < 0 || year > 9999 {
			*at = time.Time{}
		}
	}
	return out
}
