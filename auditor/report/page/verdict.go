package page

import (
	"fmt"
	"slices"
	"strings"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/internal/htmlpage"
	"signet/internal/humanize"
)

// A summary is the first page. Only [summary.flag] can make an answer amber or red, and it
// also adds to the verdict, so the verdict is never better than the worst answer. A batch without
// a head and a token without an outcome are not flagged.
type summary struct {
	r        *report.Report
	answers  []htmlpage.Answer
	concerns map[level][]string
	partial  bool // the evidence is incomplete or was altered
	agree    bool // the logs were shown to agree

	current htmlpage.Answer
	flagged []string // the concerns of the current answer
}

// A level ranks a concern. Its value introduces the concern in the verdict.
type level string

const (
	serious  level = "Action needed"
	unproven level = "Not proven"
	notable  level = "To review"
)

func summarize(r *report.Report) *summary {
	s := &summary{r: r, concerns: map[level][]string{}}
	s.answer("What period does the evidence cover?", "evidence", s.period)
	s.partial = len(s.flagged) > 0 || s.unlogged() > 0 // a log that lacks signatures may lack an export too
	s.answer("Was every signature accounted for?", "findings", s.signatures)
	s.agree = s.current.Class == "good"
	s.answer("Were the records left unaltered?", "findings", s.integrity)
	s.answer("Did the keys stay in Vault?", "keys", s.custody)
	s.answer("Were the keys rotated on time?", "keys", s.rotation)
	s.answer("Who received tokens?", "tokens", s.recipients)
	s.answer("Whose access changed?", "events", s.access)
	s.answer("What was revoked?", "events", s.revocations)
	s.answer("What else needs review?", "events", s.other)
	return s
}

// answer adds the answer that text returns, which may call flag and say.
func (s *summary) answer(question, sectionID string, text func() string) {
	s.current, s.flagged = htmlpage.Answer{Question: question, SectionID: sectionID}, nil
	s.current.Text = htmlpage.Display(capitalized(text()), 500)
	if !s.hasRecords() && len(s.flagged) == 0 { // a "Yes" or a zero would rest on nothing
		s.current = htmlpage.Answer{Question: question, SectionID: sectionID, Text: "No records for this period"}
	}
	s.answers = append(s.answers, s.current)
}

// hasRecords reports whether a replica's records overlap the period. The records of commands
// do not count, because they show no tokens, and their file may go back much further.
func (s *summary) hasRecords() bool {
	r := s.r
	return r.Summary.Chain != report.ChainNone && slices.ContainsFunc(r.Coverage.Replicas, func(replica report.Replica) bool {
		return !strings.HasSuffix(replica.Name, audit.CommandsSuffix) && !replica.To.Before(r.From) && !replica.From.After(r.To)
	})
}

func (s *summary) verdict() *htmlpage.Verdict {
	var lines []string
	class, agreement := "good", "Signet's records agree with Vault's audit log"
	if s.acceptedExceptions() > 0 {
		agreement += ", apart from the accepted findings"
	}

	for _, l := range []level{serious, unproven, notable} {
		if l == notable && len(lines) == 0 {
			lines = append(lines, "No open findings: "+agreement+".")
		}
		if texts := s.concerns[l]; len(texts) > 0 {
			lines, class = append(lines, fmt.Sprintf("%s: %s.", l, strings.Join(texts, "; "))), worsen(class, l)
		}
	}
	// A stolen refresh token needs action too, but it must not look like a forgery.
	if class == "bad" && s.agree {
		lines = append(lines, agreement+".")
	}

	urgent := s.r.Comparison.Verdict == string(reconcile.Found) || s.r.Summary.Chain == report.ChainBroken
	return &htmlpage.Verdict{Text: lines[0], Details: lines[1:], Class: class, Urgent: urgent}
}

func worsen(class string, l level) string {
	if l == serious || class == "bad" {
		return "bad"
	}
	return "warn"
}

func (s *summary) flag(l level, concern string) {
	if !slices.Contains(s.concerns[l], concern) {
		s.concerns[l] = append(s.concerns[l], concern)
	}
	s.current.Class, s.flagged = worsen(s.current.Class, l), append(s.flagged, concern)
}

// flagCount flags a count, unless it is zero.
func (s *summary) flagCount(l level, n uint64, singular, plural string) {
	if n > 0 {
		s.flag(l, humanize.Plural(n, singular, plural))
	}
}

// say adds a sentence below the current answer. The arguments may be untrusted.
func (s *summary) say(format string, args ...any) {
	s.current.Details = append(s.current.Details, htmlpage.Display(fmt.Sprintf(format, args...), 400))
}

// sayFirst says the first two of the sentences, so that the answers fit on one sheet.
func (s *summary) sayFirst(sentences []string) {
	for _, text := range sentences[:min(len(sentences), 2)] {
		s.say("%s.", text)
	}
	if n := len(sentences) - 2; n > 0 {
		s.say("The section lists %s more.", humanize.Thousands(n))
	}
}

// yes returns a positive answer, which is green only if the evidence is complete.
func (s *summary) yes(qualifier string) string {
	if s.partial || len(s.flagged) > 0 {
		return "Yes" + qualifier + ", as far as the evidence goes"
	}
	s.current.Class = "good"
	return "Yes" + qualifier
}

// unlogged returns the number of recorded signatures that are missing from Vault's audit log,
// although the log spans their time.
func (s *summary) unlogged() int {
	return s.r.Comparison.Unlogged + s.r.Comparison.Findings[reconcile.UnsignedRecord]
}

// acceptedExceptions returns the number of accepted findings that qualify the agreement of
// the logs. Findings about Vault's configuration do not.
func (s *summary) acceptedExceptions() int {
	return s.r.Comparison.NumAccepted - s.r.Comparison.AcceptedConfiguration
}

// findings returns the number of open findings whose kind matches.
func (s *summary) findings(match func(reconcile.Kind) bool) (n uint64) {
	for kind, count := range s.r.Comparison.Findings {
		if match(kind) {
			n += uint64(count) //nolint:gosec // G115: a count is not negative
		}
	}
	return n
}

func oneOf(kinds ...reconcile.Kind) func(reconcile.Kind) bool {
	return func(k reconcile.Kind) bool { return slices.Contains(kinds, k) }
}
