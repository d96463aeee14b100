package clientcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"signet/clients"
	"signet/cmd/signet/internal/cli"
)

// isRead reports whether replicas would read t.file, given its name.
func (t *target) isRead() bool {
	info, err := os.Stat(t.clientsConfig().Path)
	inDirectory := t.cfg != nil && err == nil && info.IsDir() && !cli.IsSameFile(t.file, t.cfg.Clients.File)
	return !inDirectory || clients.IsFileName(filepath.Base(t.loadedPath()))
}

// checkAccepted returns an error unless replicas would accept the client, and every other that they
// accept now, once t.file has the edited text. Only an edit that takes access away may skip it.
func (t *target) checkAccepted(text, edited string) error {
	if !t.isRead() { // it may be renamed into place later
		t = &target{id: t.id, file: t.file, cache: t.cache}
	}
	draft := t.draft(edited)
	errs := draft.Errors()
	if len(errs) == 0 {
		return nil
	}
	if errors.Is(errs[0], clients.ErrTooManyFiles) {
		return fmt.Errorf("replicas would reject the client: %w", errs[0])
	}

	var reasons []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(append(t.draft(text).IDs(), t.id)))) {
		if client, _ := draft.Lookup(id); client == nil || !client.Rejected {
			continue
		}
		for _, v := range rejections(errs, id) {
			// Without the configuration, the other clients files are unknown.
			if t.cfg != nil || v.Topic != clients.UnknownIssuer {
				reasons = append(reasons, fmt.Sprintf("%s: %s; %s", v.Where, v.Problem, v.Remedy))
			}
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	return fmt.Errorf("replicas would reject the client: %s", strings.Join(reasons, "\n"))
}
