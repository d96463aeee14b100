package reconcile

import (
	"fmt"
	"slices"
	"strings"

	"signet/auditor/vaultlog"
	"signet/vaultkeys/vaultspec"
)

// evaluateTarget evaluates a write that has a [vaultlog.Target]. `signet vault init` sends
// none, so the body does not matter.
func (v *vaultChanges) evaluateTarget(e *vaultlog.Entry, path string) {
	// Vault tunes the mount that contains the path, whatever follows the mount's name.
	within := func(mount string) bool { return strings.HasPrefix(path+"/", "sys/mounts/"+mount+"/") }
	withinMethod := func(role vaultspec.Role) bool { return within("auth/" + methodOf(role)) }
	switch {
	case e.Duplicate:
	case e.Target == vaultlog.TargetLock:
		v.operators.add(e, "locked Signet's namespace (which stops signing)")
	case e.Target == vaultlog.TargetNamespace && e.Operation == "delete":
		v.findings.add(newFinding(MountChanged, e, "Signet's namespace was deleted, along with its keys"))
	case within(v.cfg.Filter.LogMount()):
		v.findings.add(newFinding(RevocationLogChanged, e, "the revocation log's engine was changed from a namespace above Signet's"))
	case within(v.cfg.Filter.Mount) || slices.ContainsFunc(v.cfg.Roles, withinMethod):
		v.findings.add(newFinding(MountChanged, e, "Signet's transit mount or auth method was changed from a namespace above Signet's; tuning can make Vault log secrets unhashed"))
	}
}

// noteAncestors names the ancestors from which the log has no entry in the audit period. That is
// no finding, because they may just have been idle. `signet audit check` shows that the root's
// entries arrive.
func (s *Summary) noteAncestors(all []vaultlog.Ancestor, notes *notes) {
	for _, a := range all {
		switch {
		case !a.Entries.To.Before(s.From) && !a.Entries.From.After(s.To):
		case a.Path == "":
			s.SilentAncestors = append(s.SilentAncestors, "the root namespace")
		default:
			s.SilentAncestors = append(s.SilentAncestors, fmt.Sprintf("the namespace %q", a.Path))
		}
	}

	if len(s.SilentAncestors) > 0 {
		notes.add("Vault's audit log has no entry from " + strings.Join(s.SilentAncestors, " or ") +
			" in this period; if entries were left out, an administrator there could have moved the keys and signed unnoticed (see docs/deploy/shared-vault.md)")
	}
}
