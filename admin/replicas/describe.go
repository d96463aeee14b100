package replicas

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"signet/clients"
	"signet/internal/humanize"
	"signet/redis/redisstate"
)

// maxListed limits the client IDs in a sentence.
const maxListed = 5

// Remedy says how to end a difference. It does not assume that this host has the newer files.
func (c *Comparison) Remedy() string {
	const deploy = "deploy the current clients files, with their key and CA files, to every replica and to this host (a pod needs up to two minutes to receive them)"
	if c.files.invalid {
		return "this host's clients files are unreadable or invalid, so fix what `signet serve --check` reports, and " + deploy
	}
	return deploy
}

// name returns a name that tells r from the other replicas, and says whether r has gone silent.
func (c *Comparison) name(r *Replica) string {
	var details []string
	if slices.ContainsFunc(c.Replicas, func(other *Replica) bool { return other != r && other.Name == r.Name }) {
		details = append(details, fmt.Sprintf("process %d on %s", r.PID, quote(r.Host)))
	}
	if r.Age > redisstate.ReportOverdue {
		details = append(details, "silent for "+r.Age.Round(time.Second).String())
	}

	if len(details) == 0 {
		return quote(r.Name)
	}
	return quote(r.Name) + " (" + strings.Join(details, ", ") + ")"
}

// Names lists all replicas, because only the reader knows whether one is missing.
func (c *Comparison) Names() string {
	var names []string
	for _, r := range c.Replicas {
		names = append(names, c.name(r))
	}
	return strings.Join(names, ", ")
}

// Describe says what r runs, and how it differs.
func (c *Comparison) Describe(r *Replica) string {
	if r.Clients == nil {
		return c.name(r) + " has a damaged or incomplete report, so its clients are unknown"
	}

	text := fmt.Sprintf("%s runs %s with %s", c.name(r), quote(r.Version), humanize.Plural(len(r.Clients), "client", "clients"))
	if len(r.Differing) == 0 {
		return text
	}

	other := "another replica"
	if slices.ContainsFunc(r.Differing, func(id string) bool { return c.files.contradict(r, id) }) {
		other = "this host's files"
	}
	return text + ", and differs from " + other + " in " + listIDs(r.Differing)
}

// Agreement says what the replicas have in common, if none differs. If partial is true, it goes on
// to say what this host's files could not confirm.
func (c *Comparison) Agreement() (text string, partial bool) {
	const subject = "the replicas that report have "
	if c.files.digests == nil {
		return subject + "the same clients, but this host has no clients files to show whether those are current", true
	}

	var unread []string
	for id, digest := range c.files.digests {
		if digest.Files == clients.DigestInvalid {
			unread = append(unread, id)
		}
	}
	slices.Sort(unread)

	text = subject + "this host's clients"
	if len(unread) == 0 {
		return text, false
	}
	return text + ", but this host lacks key or CA files of " + listIDs(unread) + ", so it cannot show whether the replicas' copies are current", true
}

// Gap says why the reports confirm nothing, or returns "" if they do.
func (c *Comparison) Gap() string {
	switch {
	case len(c.Replicas) == 0:
		return "no replica reports to Redis"
	case !c.complete:
		return "reports have only just begun or have stopped, so a replica may be missing from " + c.Names()
	}
	return ""
}

func listIDs(ids []string) string {
	quoted := make([]string, len(ids))
	for i, id := range ids {
		quoted[i] = quote(id)
	}
	return humanize.List(quoted, maxListed)
}

var plainName = regexp.MustCompile(`^[\w.~@/:+-]{1,128}$`)

// quote makes text from Redis safe for a terminal, where it must not pass for a sentence.
func quote(text string) string {
	if plainName.MatchString(text) {
		return text
	}
	return fmt.Sprintf("%+.64q", text)
}
