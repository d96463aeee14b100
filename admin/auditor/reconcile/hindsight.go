package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/vaultlog"
	"signet/admin/vaultinit"
)

// hindsight is what the whole log has shown, and changes how its first lines are judged. If there is any, the logs are read
// once more.
type hindsight struct {
	// A mount at Signet's path that has signed nothing for Signet is of another Vault, such as one for tests. So is a file
	// that has only such mounts.
	otherMounts, otherFiles map[string]bool

	// formerRoles are those of the auth method by which Signet logged in before that of the configuration. They count
	// after switched too, for replicas change one by one.
	formerRoles []vaultinit.Role
	switched    time.Time // zero = not yet
}

func (w *wholeLog) hindsight() hindsight {
	h := hindsight{otherMounts: map[string]bool{}, otherFiles: map[string]bool{}, switched: w.firstByOwn}
	if w.firstSigner == nil {
		return h
	}
	if !w.cfg.isOwn(w.firstSigner) {
		h.formerRoles = w.cfg.otherRolesOf(w.firstSigner)
	}
	if w.isRemounted || w.signingMounts[""] {
		return h
	}
	for name, file := range w.files {
		others := 0
		for mount := range file.mounts {
			if !w.signingMounts[mount] {
				h.otherMounts[mount] = true
				others++
			}
		}
		if others > 0 && others == len(file.mounts) {
			h.otherFiles[name] = true
		}
	}
	return h
}

func (h *hindsight) isEmpty() bool { return len(h.otherMounts) == 0 && len(h.formerRoles) == 0 }

func (h *hindsight) isOfOtherVault(e *vaultlog.Entry) bool {
	return h.otherFiles[e.File] || isOfOwnPath(e) && h.otherMounts[e.MountAccessor]
}

// isBeforeSwitch reports whether Signet still signed only by its former login.
func (h *hindsight) isBeforeSwitch(at time.Time) bool {
	return len(h.formerRoles) > 0 && (h.switched.IsZero() || at.Before(h.switched))
}

func (r *run) noteHindsight() {
	h := &r.hindsight
	others := slices.Concat(slices.Sorted(maps.Keys(h.otherFiles)), slices.Sorted(maps.Keys(h.otherMounts)))
	r.notes.addList("these files and mounts are of another Vault, which has signed nothing for the given records, and were not judged: %s", others)
	if len(h.formerRoles) > 0 {
		until := "the end of the log"
		if !h.switched.IsZero() {
			until = logmerge.FormatTime(h.switched)
		}
		r.notes.add(fmt.Sprintf("until %s Signet logged in only by auth/%s, which signet.yaml does not name: delete its roles when no replica needs them", until, methodOf(h.formerRoles[0])))
	}
}
