package reconcile_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
)

// editEntries returns log with edit applied to each entry.
func editEntries(t *testing.T, log []byte, edit func(entry map[string]any)) (edited []byte) {
	t.Helper()
	for line := range strings.Lines(string(log)) {
		var entry map[string]any
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Fatal(err)
		}
		edit(entry)
		edited = append(append(edited, marshal(t, entry)...), '\n')
	}
	return edited
}

func objectIn(parent map[string]any, name string) map[string]any {
	child, _ := parent[name].(map[string]any)
	return child
}

// A retyped entry must neither hide a forgery nor accuse a replica.
func TestRetypedEntryIsDamaged(t *testing.T) {
	for name, edit := range map[string]func(map[string]any){
		"error": func(e map[string]any) { e["error"] = map[string]any{"message": "x"} },
		"type":  func(e map[string]any) { e["type"] = []any{e["type"], "vault"} },
		"time":  func(e map[string]any) { e["time"] = 1795780840.5 },
		"metadata": func(e map[string]any) {
			objectIn(e, "auth")["metadata"] = map[string]any{"role_name": []any{"signet-issuer"}}
		},
		"key version": func(e map[string]any) {
			results, _ := objectIn(objectIn(e, "response"), "data")["batch_results"].([]any)
			for i := range results {
				results[i] = map[string]any{"key_version": []int{1}}
			}
		},
		"elements": func(e map[string]any) {
			results, _ := objectIn(objectIn(e, "response"), "data")["batch_results"].([]any)
			for i := range results {
				results[i] = string(marshal(t, results[i]))
			}
		},
		"data of an unauthenticated request": func(e map[string]any) {
			delete(e, "auth")
			objectIn(e, "request")["data"] = "{}"
		},
	} {
		for _, event := range []func(*world){
			func(w *world) { w.signUndeclaredBatch(ring, 3) },
			func(w *world) { w.issueTokens("r1", ring, 3) },
		} {
			w := worldWith(hashedLog, event)
			log := slices.Concat(w.logPart(ourSalt, 0, w.eventStart),
				editEntries(t, w.logPart(ourSalt, w.eventStart, w.eventEnd), edit), w.logPart(ourSalt, w.eventEnd, len(w.entries)))
			got := compare(t, w.configWithLogs(t, log), t.TempDir())
			if found := got.summary.Findings; len(found) != 1 || found[reconcile.DamagedLog] == 0 {
				t.Errorf("%s: got %v, want only damage", name, found)
			}
		}
	}
}

func TestSaltsOverlapWithoutHMAC(t *testing.T) {
	w := saltWorld(hashedLog, noEvent, ring, hmacRing)
	got := compare(t, w.configWithLogs(t, w.logPart(otherSalt, 0, 9), w.logPart(ourSalt, 8, 16)), t.TempDir())
	got.wantKinds(t, "two devices")
}

// A device change before the period is not a finding, so it cannot stand in for one.
func TestEarlierDeviceChangeExplainsNoSalt(t *testing.T) {
	w := saltWorld(hashedLog, func(w *world) {
		w.request("delete", "sys/audit/other")
		w.advance(20 * time.Second)
	}, ring)
	cfg := w.configWithLogs(t, w.resaltedLog(w.eventStart+1))
	cfg.Since = w.entries[w.eventStart].time.Add(time.Second)
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "new salt", "not_judged")
}

func TestLostResponseBesideShorterLog(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) {
		b := w.recordIntents("r1", w.newToken(ring))
		w.sign(b).responded = false
		w.recordOutcome(b, audit.OutcomeIssued)
		w.readKey()
	})
	short := w.logPart(otherSalt, 0, w.eventEnd)
	for name, logs := range map[string][][]byte{"short first": {short, w.log()}, "short last": {w.log(), short}} {
		got := compare(t, w.configWithLogs(t, logs...), t.TempDir())
		got.wantKinds(t, name, "not_judged")
	}
}

func TestFormerMountInNamespace(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) {
		e := w.signUndeclared(ring)
		e.path, e.items = "former/sign/"+ring, nil
	})
	cfg := w.configWithLogs(t, editEntries(t, w.log(), func(e map[string]any) {
		request := objectIn(e, "request")
		request["namespace"] = map[string]any{"path": "team/"}
		if mount, ok := request["mount_point"].(string); ok {
			request["mount_point"] = "team/" + mount
		}
	}))
	cfg.Filter.Namespace = "team"
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "former mount", "not_judged")
}
