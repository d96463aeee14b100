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

// secondPass holds what the first pass learned that changes how earlier entries are evaluated.
// Unless it is empty, the logs are read again.
type secondPass struct {
	// A mount at Signet's path that never signed for Signet belongs to another Vault, such as
	// a test instance. So does a file with only such mounts.
	otherMounts, otherFiles map[string]bool

	// formerRoles belong to the auth method that Signet used before the configured one. They
	// remain valid after switched, because replicas are updated one at a time.
	formerRoles []vaultinit.Role
	switched    time.Time // zero if not yet
}

func (w *logProfile) secondPass() secondPass {
	h := secondPass{otherMounts: map[string]bool{}, otherFiles: map[string]bool{}, switched: w.firstByOwn}
	if w.firstSigner == nil {
		return h
	}
	if !w.cfg.isOwn(w.firstSigner) {
		h.formerRoles = w.cfg.otherRolesOf(w.firstSigner)
	}
	if w.remounted || w.signingMounts[""] {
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

func (h *secondPass) isEmpty() bool { return len(h.otherMounts) == 0 && len(h.formerRoles) == 0 }

func (h *secondPass) isFromOtherVault(e *vaultlog.Entry) bool {
	return h.otherFiles[e.File] || isAtOwnMount(e) && h.otherMounts[e.MountAccessor]
}

// isBeforeSwitch reports whether Signet was still signing only with its former auth method.
func (h *secondPass) isBeforeSwitch(at time.Time) bool {
	return len(h.formerRoles) > 0 && (h.switched.IsZero() || at.Before(h.switched))
}

func (r *run) noteSecondPass() {
	h := &r.secondPass
	others := slices.Concat(slices.Sorted(maps.Keys(h.otherFiles)), slices.Sorted(maps.Keys(h.otherMounts)))
	r.notes.addList("skipped these files and mounts, which belong to another Vault because they signed nothing for the provided records: %s", others)
	if len(h.formerRoles) > 0 {
		until := "the end of the log"
		if !h.switched.IsZero() {
			until = logmerge.FormatTime(h.switched)
		}
		r.notes.add(fmt.Sprintf("until %s, Signet authenticated only with auth/%s, which is not in signet.yaml; delete its roles once no replica needs them", until, methodOf(h.formerRoles[0])))
	}
}
