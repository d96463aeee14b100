package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"signet/audit"
	"signet/audit/schematest"
	"signet/clients"
	"signet/config"
	"signet/testutil"
)

func TestClientsRecordNamesChanges(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "issuance.jsonl")
	cfg := &config.Config{Audit: config.Audit{File: file, Replica: "a"}}
	s := &service{process: newProcess(cfg, "dev", slog.New(slog.DiscardHandler))}
	if err := s.openJournal(nil); err != nil {
		t.Fatal(err)
	}
	s.recordClientsLoad(clients.LoadResult{})
	s.recordClientsLoad(clients.LoadResult{Changed: clients.Changes{Added: []string{"a"}, Removed: []string{"b"}}})
	s.recordClientsLoad(clients.LoadResult{Changed: clients.Changes{Edited: []string{"a"}}, Err: errors.New("line 4")})
	if err := s.journal.Close(); err != nil {
		t.Fatal(err)
	}
	lines := testutil.ReadFile(t, file)
	schematest.Check(t, lines)

	var got []string
	for line := range bytes.Lines(lines) {
		var r audit.Record
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatal(err)
		}
		if r.Event == audit.EventClients {
			got = append(got, r.Kind+": "+r.DescribeChangedClients())
		}
	}

	if want := []string{"loaded: ", "loaded: added a; removed b", "refused: edited a"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
