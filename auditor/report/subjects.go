package report

import (
	"context"
	"os"
	"slices"
	"strings"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
)

// AddSubjects names the user of each listed refresh token event, whose own record has only
// the session ID. It finds the user by reading the record files at paths again, because
// remembering every session would make memory grow with the logs. It adds a note if a user
// remains unknown.
func (r *Report) AddSubjects(ctx context.Context, paths []string) {
	bySID := map[string][]*Event{}
	for i := range r.Events.Listed {
		if e := &r.Events.Listed[i]; strings.HasPrefix(e.Kind, refreshPrefix) && e.SID != "" {
			bySID[e.SID] = append(bySID[e.SID], e)
		}
	}
	if len(bySID) == 0 {
		return
	}

	cause := "the record files have no token of the session; provide the older files of all replicas, and not through a pipe"
	if err := findSubjects(ctx, paths, bySID); err != nil {
		cause = err.Error()
	}
	if len(bySID) > 0 {
		r.Notes = append(r.Notes, "The user of "+humanize.Plural(len(bySID), "session", "sessions")+" with a refresh token event is unknown: "+cause+".")
	}
}

// findSubjects sets the subject of the events in bySID, and deletes the sessions that it finds.
func findSubjects(ctx context.Context, paths []string, bySID map[string][]*Event) error {
	paths = slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		info, err := os.Stat(path)
		return path == logscan.Stdin || err != nil || !info.Mode().IsRegular() // cannot be read again
	})
	if len(paths) == 0 {
		return nil
	}

	files, err := records.Open(logscan.Source{Paths: paths})
	if err != nil {
		return err
	}
	defer files.Close()
	reader := records.NewReader(ctx, files, nil) // the first reading reported any problems
	defer reader.Close()

	for len(bySID) > 0 && reader.More() {
		record := reader.Record()
		if record.Event != audit.EventToken {
			continue
		}
		for _, e := range bySID[string(record.SID)] {
			e.Subject = truncate(string(record.Subject))
		}
		delete(bySID, string(record.SID))
	}
	return reader.Err()
}
