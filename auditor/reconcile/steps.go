package reconcile

import (
	"fmt"
	"slices"
	"strings"

	"signet/auditor/logmerge"
	"signet/internal/shellword"
)

const (
	revokeHost   = "signet vault secret-id revoke --for "
	revokeSigner = "signet vault secret-id revoke --signer "
)

// revokeCommand returns the command that revokes the credentials used in the finding's request. It
// returns "" if no revocation is needed, or if the audit log does not identify the credentials.
func (c *Config) revokeCommand(f *Finding) string {
	implicated := f.Kind.IndicatesMisuse() && !f.Kind.has(inaccurate) && !f.bystander
	accessor, host := f.Principal.Accessor, f.Principal.Host
	switch {
	case f.Signer() != OwnSigner && shellword.Quote(accessor) == accessor: // as for every real accessor
		return revokeSigner + accessor + configFlag(c.Rules.Config)
	case !implicated || host == "" || !c.isOwn(&f.Principal):
		return ""
	case f.Kind == UndeclaredSignature:
		return revokeHost + shellword.Quote(host) + " --logins" + configFlag(c.Rules.Config)
	}
	return revokeHost + shellword.Quote(host) + configFlag(c.Rules.Config)
}

// configFlag keeps a command from acting on another deployment. config may be nil.
func configFlag(config *logmerge.File) string {
	if config == nil {
		return ""
	}
	return " --config " + shellword.Quote(config.File)
}

// A Step is a line that follows the [Advice] for a kind of finding.
type Step struct {
	Text      string
	Command   bool // Text is for a shell
	Untrusted bool // Text quotes arbitrary text from a log
}

const (
	beginIncident = "Begin as follows, which logs out all users and invalidates every token. " +
		"Use a trusted replica's host and a Vault administrator's token, and stop if one fails:"
	continueIncident = "Then complete the procedure, because these commands miss the keys of jwts profiles, and any other " +
		"credentials of the signer, such as tokens on secondaries. After revoking more, repeat the last two commands."
	restoreFirst = "All findings about this host fall where its records are missing, so first restore them " +
		"(docs/operate/alerts.md#signetreconcilefailed). An intruder who stops the shipper looks the same, so if any finding remains:"
	noHost = "First revoke the signer's Vault credentials as the procedure says, which stops any replica that has them. " +
		"There is no command here, because Vault's log does not show whose SecretID signed, if any."
	noAccessor = "First remove the permission to sign from the signer's policies. " +
		"There is no command here, because Vault's log has no accessor, as for a batch token, which Vault cannot revoke."
)

// FirstSteps returns the revocations for those rows that have the given kind. After a signature
// without a record, it also replaces the secrets that the signer could use. config is the
// configuration file, or nil.
func FirstSteps(rows []Row, kind Kind, config *logmerge.File) []Step {
	now, later := revocations(rows, kind)
	if kind != UndeclaredSignature || len(now)+len(later) == 0 {
		return append(now, later...)
	}

	if len(now) == 0 { // nothing is replaced before the records are restored
		now, later = later, nil
	}
	replace := []Step{
		{Text: "signet sessions revoke-all" + configFlag(config), Command: true},
		{Text: "signet keys revoke --all" + configFlag(config), Command: true},
		{Text: continueIncident},
	}
	return slices.Concat([]Step{{Text: beginIncident}}, now, replace, later)
}

// maxRevocations limits the steps, because a signer can use a new token for each request.
const maxRevocations = 20

// revocations returns the distinct steps that lock out the senders. A step can wait until later
// if missing records could explain every finding behind it.
func revocations(rows []Row, kind Kind) (now, later []Step) {
	var steps []Step
	urgent, seen := map[Step]bool{}, map[Step]bool{}
	for i := range rows {
		r := &rows[i]
		step := r.revocation()
		urgent[step] = urgent[step] || !r.inGap
		if r.Kind == kind && step.Text != "" && !seen[step] {
			seen[step] = true
			steps = append(steps, step)
		}
	}

	for _, step := range steps[:min(len(steps), maxRevocations)] {
		if !urgent[step] {
			later = append(later, Step{Text: restoreFirst}, step)
		} else {
			now = append(now, step)
		}
	}
	if omitted := len(steps) - maxRevocations; omitted > 0 {
		now = append(now, Step{Text: fmt.Sprintf("and %d more; the JSON output has each finding's command", omitted)})
	}
	return now, later
}

// revocation returns the step that locks out r's sender, or zero if none is needed.
func (r *Row) revocation() Step {
	switch {
	case r.Command != "":
		return Step{Text: r.Command, Command: true, Untrusted: strings.HasPrefix(r.Command, revokeHost+"'")}
	case r.Kind != UndeclaredSignature:
		return Step{}
	case r.Signer == OwnSigner:
		return Step{Text: noHost}
	}
	return Step{Text: noAccessor}
}
