// Package watch raises early alarms, by reconciling only the lines that have just arrived.
//
// It has four rules:
//
//   - Misuse that Vault's log proves is an alarm at once, until a person accepts it.
//   - Any other finding waits for late lines, and is evaluated again until they explain it.
//   - The watch is blind while Vault's log, or a line that one log shows to be missing, is overdue.
//   - No verdict reads the watch's state, so the watch never makes anything clean.
//
// Package reconcile decides what a finding is, and what it shows; see [reconcile.Certainty].
package watch

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"signet/auditor/reconcile"
	"signet/internal/regularfile"
)

// MaxLag is how far behind the watch may be before it is blind. It allows for lines that are three
// minutes late, the pause before Vault's next request, and a round.
const MaxLag = 4*time.Minute + 30*time.Second

// Version is the format version of the files in [Dir].
const Version = 1

// State is what one round passes to the next.
type State struct {
	Start   time.Time `json:"start,omitzero"`   // of the first round
	Ran     time.Time `json:"ran,omitzero"`     // the last round, which may have failed
	Heard   time.Time `json:"heard,omitzero"`   // the latest entry in Vault's log
	Settled time.Time `json:"settled,omitzero"` // every earlier request was evaluated

	Error      string `json:"error,omitempty"`       // why the last round failed
	LoginError string `json:"login_error,omitempty"` // why the last request to Vault failed

	Alarms   []Alarm              `json:"alarms"`
	Replicas map[string]time.Time `json:"replicas"` // each one's latest record, for [Reach]
	VaultLog []Tail               `json:"vault_log"`
	Records  []Tail               `json:"records"`

	ended []ended
}

// An ended is an alarm that a person has accepted.
type ended struct {
	Alarm

	At     time.Time `json:"ended"`
	By     string    `json:"by"`
	Reason string    `json:"reason"`
}

// Each file has one kind of writer, so that accepting an alarm need not wait for a round.
const (
	stateFile = "state.json"
	endedFile = "ended.json"
)

// Dir returns the watch's directory, given that of the nightly job's results.
func Dir(results string) string { return filepath.Join(results, "watch") }

// Load returns the state in dir, which is empty before the first round.
func Load(dir string) (*State, error) {
	s := &State{}
	if err := read(dir, stateFile, s); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(slices.Concat(s.VaultLog, s.Records), func(t Tail) bool { return len(t.Marks) == 0 }) {
		return nil, damaged(dir, stateFile, errors.New("a log has no marks"))
	}
	return s, s.LoadEnded(dir)
}

// LoadEnded drops the alarms that [State.End] has ended, also in another process.
func (s *State) LoadEnded(dir string) error {
	var all []ended
	if err := read(dir, endedFile, &all); err != nil {
		return err
	}
	s.ended = all
	s.Release(nil, nil)
	return nil
}

// Save atomically replaces the state in dir.
func (s *State) Save(dir string) error { return write(dir, stateFile, s) }

// End records in dir that a person has accepted the alarms.
func (s *State) End(dir string, alarms []Alarm, a reconcile.Acceptance, now time.Time) error {
	if err := s.LoadEnded(dir); err != nil {
		return err
	}
	for _, alarm := range alarms {
		s.ended = append(s.ended, ended{Alarm: alarm, At: now.UTC(), By: a.By, Reason: a.Reason})
	}
	return write(dir, endedFile, s.ended)
}

// WatchedUntil returns the time up to which no lines are known to be missing, or zero if Vault's log
// has never arrived.
func (s *State) WatchedUntil() time.Time {
	until := s.Heard
	for i := range s.Alarms {
		if a := &s.Alarms[i]; a.Level == reconcile.LinesMissing {
			until = earliest(until, a.Time)
		}
	}
	return until
}

// IsBlind reports whether recent misuse could have gone unnoticed.
func (s *State) IsBlind(now time.Time) bool { return now.Sub(s.WatchedUntil()) > MaxLag }

// Paging returns the alarms that need a person now.
func (s *State) Paging() []Alarm {
	return slices.DeleteFunc(slices.Clone(s.Alarms), func(a Alarm) bool { return !a.Pages() })
}

// A file is the stored form of a value.
type file struct {
	V    int `json:"v"`
	Data any `json:"data"`
}

// read decodes a file into value, unless the file does not exist.
func read(dir, name string, value any) error {
	text, err := os.ReadFile(filepath.Join(dir, name)) //nolint:gosec // G304: the configuration names the directory
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w; run the command as the watch's user", err)
	}

	f := file{Data: value}
	switch err := json.Unmarshal(text, &f); {
	case f.V > Version:
		return fmt.Errorf("a newer version of Signet wrote %s; use that version", filepath.Join(dir, name))
	case err != nil:
		return damaged(dir, name, err)
	}
	return nil
}

func damaged(dir, name string, cause error) error {
	return fmt.Errorf("%s is damaged: %w; move it away and restart the watch, which then forgets what the file held; "+
		"check the time before the restart with `signet audit reconcile --since 24h --until 1m`", filepath.Join(dir, name), cause)
}

func write(dir, name string, value any) error {
	return regularfile.CreateReadable(filepath.Join(dir, name), func(w io.Writer) error {
		return json.NewEncoder(w).Encode(file{V: Version, Data: value})
	})
}

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
