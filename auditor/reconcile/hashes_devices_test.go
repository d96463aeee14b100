package reconcile_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil"
)

// A position identifies a point in the simulated audit log.
type position int

const (
	beforeAttack position = iota + 1
	afterAttack
	beforeLastThreeEntries
)

// A part is a section of an audit log file.
type part struct {
	salt          string   // changes when the audit device is re-enabled
	from          position // zero means the start of the log
	to            position // zero means the end of the log
	withoutAttack bool     // omit the attack's entries
}

// Each audit device hashes values with its own salt, but request IDs are never hashed. The
// auditor can therefore use any device's log to find a signature that has no issuance
// record. "Our" device is the one whose salt Config.Hasher uses.
func TestAuditDevices(t *testing.T) {
	const undeclaredSignatures = 2 // all requested in a single batch
	ourLog := []part{{salt: ourSalt}}
	otherLog := []part{{salt: otherSalt}}
	for name, c := range map[string]struct {
		attack bool
		files  [][]part
	}{
		"our device":                     {files: [][]part{ourLog}},
		"another device":                 {files: [][]part{otherLog}},
		"another device, attack":         {attack: true, files: [][]part{otherLog}},
		"both devices":                   {files: [][]part{ourLog, otherLog}},
		"both devices, reversed":         {files: [][]part{otherLog, ourLog}},
		"both devices, attack":           {attack: true, files: [][]part{ourLog, otherLog}},
		"both devices, reversed, attack": {attack: true, files: [][]part{otherLog, ourLog}},

		"our device was re-enabled": {
			files: [][]part{{{salt: otherSalt, to: beforeAttack}, {salt: ourSalt, from: beforeAttack}}},
		},
		"re-enabled before the attack": {
			attack: true,
			files:  [][]part{{{salt: otherSalt, to: beforeAttack}, {salt: ourSalt, from: beforeAttack}}},
		},
		"re-enabled after the attack": {
			attack: true,
			files:  [][]part{{{salt: otherSalt, to: afterAttack}, {salt: ourSalt, from: afterAttack}}},
		},
		"another device replaced ours": {
			attack: true,
			files:  [][]part{{{salt: ourSalt, to: afterAttack}, {salt: otherSalt, from: afterAttack}}},
		},

		"attack removed from our log": {
			attack: true,
			files:  [][]part{{{salt: ourSalt, withoutAttack: true}}, otherLog},
		},
		"our log ends before the attack": {
			attack: true,
			files:  [][]part{{{salt: ourSalt, to: beforeAttack}}, otherLog},
		},
		"our log is slightly behind the other": { // as if the files were copied one after the other
			files: [][]part{{{salt: ourSalt, to: beforeLastThreeEntries}}, otherLog},
		},
		"two copies of our log": {
			attack: true,
			files:  [][]part{ourLog, ourLog},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(hashedLog, func(w *world) {
				if c.attack {
					w.signUndeclaredBatch(ring, undeclaredSignatures)
				}
			})
			cfg := w.config()
			cfg.Log.Paths = nil
			dir := t.TempDir()
			for i, parts := range c.files {
				path := filepath.Join(dir, fmt.Sprintf("device-%d.log", i))
				testutil.WriteFile(t, path, w.deviceLog(parts))
				cfg.Log.Paths = append(cfg.Log.Paths, path)
			}
			result := compare(t, cfg, t.TempDir())

			var want kinds
			if c.attack {
				want = slices.Repeat(kinds{reconcile.UndeclaredSignature}, undeclaredSignatures)
			}
			if saltChanged := len(c.files[0]) > 1; saltChanged {
				want = append(want, reconcile.NotEvaluated)
			}
			result.wantKinds(t, name, want...)
		})
	}
}

func (w *world) deviceLog(parts []part) string {
	var file strings.Builder
	for _, p := range parts {
		from, to := 0, len(w.entries)
		if p.from != 0 {
			from = w.index(p.from)
		}
		if p.to != 0 {
			to = w.index(p.to)
		}
		for line := range strings.Lines(string(w.logPart(p.salt, from, to))) {
			// If there was no attack, the range from eventStart to eventEnd is empty.
			attack := w.eventStart < w.eventEnd && strings.Contains(line, w.entries[w.eventStart].requestID)
			if !p.withoutAttack || !attack {
				file.WriteString(line)
			}
		}
	}
	return file.String()
}

func (w *world) index(p position) int {
	switch p {
	case beforeAttack:
		return w.eventStart
	case afterAttack:
		return w.eventEnd
	case beforeLastThreeEntries:
		return len(w.entries) - 3
	}
	panic("unknown position")
}
