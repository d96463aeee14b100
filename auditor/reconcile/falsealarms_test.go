package reconcile_test

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

// stringify replaces the values at the given dotted paths with their JSON text, as some
// log shippers do.
func stringify(t *testing.T, log []byte, paths ...string) (out []byte) {
	t.Helper()
	for line := range strings.Lines(string(log)) {
		var root map[string]any
		if err := json.Unmarshal([]byte(line), &root); err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			object, names := root, strings.Split(path, ".")
			for _, name := range names[:len(names)-1] {
				object, _ = object[name].(map[string]any)
			}
			if name := names[len(names)-1]; object[name] != nil {
				object[name] = string(marshal(t, object[name]))
			}
		}
		out = append(append(out, marshal(t, root)...), '\n')
	}
	return out
}

func marshal(t *testing.T, value any) []byte {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestRetypedEntriesAreDamaged(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := worldWith(form, func(w *world) { w.issueTokens("r1", ring, 3) })
		end := len(w.entries)
		for _, paths := range []string{
			"auth.policies", "auth.metadata", "auth request", "request.namespace", "request.data", "response", "response.data",
			"request.data.batch_input response.data.batch_results",
		} {
			for name, part := range map[string][2]int{"one entry": {w.eventStart, w.eventEnd}, "the end": {w.eventStart, end}, "all": {0, end}} {
				retyped := string(stringify(t, w.logPart(ourSalt, part[0], part[1]), strings.Fields(paths)...))
				cfg := w.config()
				cfg.Log.Stdin = strings.NewReader(string(w.logPart(ourSalt, 0, part[0])) + retyped + string(w.logPart(ourSalt, part[1], end)))
				cfg.Since = w.entries[1].time
				got := compare(t, cfg, t.TempDir()).summary
				if got.Verdict != reconcile.Inconclusive || got.Findings[reconcile.DamagedLog] == 0 {
					t.Errorf("%s in %s: got %v, want damage and no misuse", paths, name, got.Findings)
				}
			}
		}
	})
}

// A caller must not be able to turn a finding into damage.
func TestTypesInRequestDataAreNotDamage(t *testing.T) {
	for _, data := range []string{`{"batch_input":"text"}`, `{"batch_input":[1]}`, `{"input":["a"],"key_version":{},"algorithm":[],"batch_results":"text"}`, `null`} {
		worldWith(unhashedLog, func(w *world) {
			e := w.signingRequest(ring)
			e.sender, e.data, e.response = admin, []byte(data), []byte(`{"batch_results":[{"key_version":1}]}`)
		}).compare(t).wantKinds(t, data, reconcile.UndeclaredSignature)
	}
}

func TestKeySettingsAreEvaluatedByResult(t *testing.T) {
	type object = map[string]any
	// Terraform's Vault provider spells out every default, and misspells one.
	terraform := object{
		"exportable": false, "allow_plaintext_backup": false, "deletion_allowed": false, "auto_rotate_period": 0,
		"min_decryption_version": 1, "min_encryption_versoin": 0,
	}
	weakened := kinds{reconcile.KeyConfig}

	for name, c := range map[string]struct {
		set, state object
		want       kinds
	}{
		"defaults":                     {set: terraform},
		"exportable":                   {terraform, object{"exportable": true}, weakened},
		"plaintext backup":             {terraform, object{"allow_plaintext_backup": true}, weakened},
		"deletable":                    {terraform, object{"deletion_allowed": true}, weakened},
		"automatic rotation":           {terraform, object{"auto_rotate_period": 3600}, weakened},
		"lowered minimum":              {terraform, object{"min_encryption_version": 0}, weakened},
		"a setting is not shown":       {terraform, object{"exportable": nil}, weakened},
		"no state is shown":            {terraform, object{"latest_version": nil}, weakened},
		"retyped setting":              {terraform, object{"exportable": "false"}, kinds{reconcile.DamagedLog}},
		"retyped number":               {terraform, object{"latest_version": "3"}, kinds{reconcile.DamagedLog}},
		"retyped versions":             {terraform, object{"keys": "{}"}, kinds{reconcile.DamagedLog}},
		"hashed number":                {terraform, object{"latest_version": hashWith(ourSalt, "3")}, weakened},
		"one setting is repaired":      {set: object{"auto_rotate_period": 0}, state: object{"deletion_allowed": true}},
		"unknown parameter, weak key":  {object{"other": true}, object{"deletion_allowed": true}, weakened},
		"unknown parameter that is on": {object{"other": true}, object{"other": true}, weakened},
	} {
		state := object{
			"latest_version": 3, "min_decryption_version": 1, "min_encryption_version": 1,
			"exportable": false, "allow_plaintext_backup": false, "deletion_allowed": false, "auto_rotate_period": 0,
		}
		maps.Copy(state, c.state)
		worldWith(hashedLog, func(w *world) {
			w.configure(c.set, keyState{}).response = marshal(t, state)
		}).compare(t).wantKinds(t, name, c.want...)
	}
}

// A harmless write must not pass for the cause of an exposure, which would hide it.
func TestHarmlessWriteDoesNotHideExposure(t *testing.T) {
	got := worldWith(hashedLog, func(w *world) {
		const state = `{"latest_version":3,"min_decryption_version":1,"min_encryption_version":1,"exportable":false,"allow_plaintext_backup":true}`
		w.configure(map[string]any{"exportable": false}, keyState{}).response = []byte(state)
	}).compare(t)
	if len(got.findings) != 1 || got.findings[0].RequestID != "key_config:"+ring {
		t.Errorf("got %+v, want only the exposure", got.findings)
	}
}

func TestRootGenerationWording(t *testing.T) {
	for want, response := range map[string]map[string]any{
		"root token was generated":           {"complete": true},
		"root token may have been generated": {"http_raw_body": "body", "http_status_code": 200}, // Vault 2
		"the log does not show whether":      {"complete": false, "errors": 1},                   // damaged
	} {
		t.Run(want, func(t *testing.T) {
			got := worldWith(hashedLog, func(w *world) { w.submitKeyShare(response) }).compare(t)
			if len(got.findings) != 1 {
				t.Fatalf("got %d findings, want 1: %+v", len(got.findings), got.findings)
			}
			expect.Equal(t, "findings[0].Kind", got.findings[0].Kind, reconcile.RootTokenCreated)
			if !strings.Contains(got.findings[0].Message, want) {
				t.Errorf("findings[0].Message = %q, want it to contain %q", got.findings[0].Message, want)
			}
		})
	}
}
