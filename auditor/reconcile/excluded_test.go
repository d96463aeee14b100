package reconcile_test

import (
	"strings"
	"testing"

	"signet/auditor/reconcile"
)

func TestExcludedFields(t *testing.T) {
	setMinimum := func(w *world, version int) {
		w.configure(map[string]any{"min_decryption_version": version}, keyState{minDecryption: version, minEncryption: 3})
	}
	revive := func(w *world) {
		setMinimum(w, 3)
		w.readKey()
		setMinimum(w, 1)
	}
	retire := func(w *world) { setMinimum(w, 3) }
	inconclusive := kinds{reconcile.NotEvaluated}
	for name, c := range map[string]struct {
		part, path string // the data of this part is excluded if the request's path contains path
		event      func(*world)
		want       kinds
		text       string // in the notes or the first finding
	}{
		"quiet night":           {"response", "", noEvent, nil, "no response data"},
		"retirement":            {"response", "", retire, inconclusive, "no response data"},
		"revival":               {"response", "", revive, kinds{reconcile.NotEvaluated, reconcile.NotEvaluated}, "no response data"},
		"retirement, then read": {"response", "/config", retire, nil, ""},
		"revival, then read":    {"response", "/config", revive, kinds{reconcile.KeyConfig}, ""},
		"revival between reads": {"response", "/config", func(w *world) { revive(w); retire(w) }, inconclusive, "no response data"},

		"harmless settings": {"request", "/config", retire, nil, ""},
		"deletion allowed": {"request", "/config", func(w *world) {
			w.configure(map[string]any{"deletion_allowed": true}, keyState{minDecryption: 1, minEncryption: 1, deletionAllowed: true})
		}, inconclusive, "no request data"},
		"auth method tuned": {"request", "sys/", oneRequest("update", "sys/auth/approle/tune", map[string]any{"audit_non_hmac_request_keys": "secret_id"}), inconclusive, "no request data"},
		"device enabled":    {"request", "sys/", oneRequest("update", "sys/audit/raw", map[string]any{"options": map[string]any{"log_raw": "true"}}), inconclusive, "no request data"},
		"policy written":    {"request", "sys/", oneRequest("update", "sys/policies/acl/signet-issuer", widePolicy), kinds{reconcile.PolicyChanged}, "no request data"},
	} {
		t.Run(name, func(t *testing.T) {
			got := compare(t, worldWith(unhashedLog, c.event).configWithout(t, c.part, c.path), t.TempDir())
			got.wantKinds(t, name, c.want...)
			text := got.notes
			if len(got.findings) > 0 {
				text = got.findings[0].Message
			}
			if !strings.Contains(text, c.text) {
				t.Errorf("got %q, want it to contain %q", text, c.text)
			}
		})
	}
}

// configWithout removes the data of the request or response from the entries whose path
// contains pathPart.
func (w *world) configWithout(t *testing.T, part, pathPart string) reconcile.Config {
	t.Helper()
	return w.configWithEdits(t, func(line, request map[string]any) {
		members, _ := line[part].(map[string]any)
		if path, _ := request["path"].(string); strings.Contains(path, pathPart) {
			delete(members, "data")
		}
	})
}

func TestExcludedInputsAreNamedAsCause(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := worldWith(form, func(w *world) { w.signUndeclared(ring) })
		for excluded, got := range map[bool]*comparison{false: w.compare(t), true: compare(t, w.configWithout(t, "request", ""), t.TempDir())} {
			if got.summary.Verdict != reconcile.Found || strings.Contains(got.findings[0].Message, "no request data") != excluded {
				t.Errorf("excluded %t: got %s with %+v", excluded, got.summary.Verdict, got.findings)
			}
		}
	})
}

func TestRequestsHeldForApproval(t *testing.T) {
	const key = "transit/keys/" + ring

	for name, c := range map[string]struct {
		path            string
		askedTTL, ttl   int // of the wrapping token, in whole seconds
		approved        bool
		held, rotations int
		want            kinds
	}{
		"held":                       {path: key + "/rotate", ttl: 60, held: 1},
		"approved":                   {path: key + "/rotate", ttl: 60, approved: true, held: 1, rotations: 1},
		"wrapped on request":         {path: key + "/rotate", askedTTL: 60, ttl: 60, rotations: 1},
		"wrapped for under a second": {path: key + "/rotate", rotations: 1},
		"always wrapped":             {path: "sys/replication/dr/primary/secondary-token", ttl: 60},
		"held SecretID":              {path: "auth/approle/role/signet-issuer/secret-id", ttl: 60, held: 1},
		"approved retirement":        {path: key + "/config", ttl: 60, approved: true, held: 1},
		"held backup":                {path: "transit/backup/" + ring, ttl: 60, want: kinds{reconcile.Backup}},
	} {
		t.Run(name, func(t *testing.T) {
			var id string
			w := worldWith(unhashedLog, func(w *world) {
				id = w.request("update", c.path).requestID
				if c.approved {
					w.request("update", c.path).setResponseState(keyState{minDecryption: 1, minEncryption: 1})
					w.lastEntry().requestID = id
				}
			})

			got := compare(t, w.configWithEdits(t, func(line, request map[string]any) {
				if request["id"] == id && line["type"] == "response" && line["response"] == nil {
					request["wrap_ttl"] = c.askedTTL
					line["response"] = map[string]any{"wrap_info": map[string]any{"ttl": c.ttl}}
				}
			}), t.TempDir())

			got.wantKinds(t, name, c.want...)
			if strings.Count(got.notes, "held for approval") != c.held || strings.Count(got.notes, "rotated the key") != c.rotations {
				t.Errorf("want %d held requests and %d rotations, got:\n%s", c.held, c.rotations, got.notes)
			}
			for _, note := range got.summary.TypedNotes {
				if strings.Contains(note.Text, "held for approval") && note.Type != reconcile.OtherNote {
					t.Errorf("a terminal would fold %q as an expected change", note.Text)
				}
			}
			for _, f := range got.findings {
				if !strings.Contains(f.Message, "unconfirmed") {
					t.Errorf("got %q, want it to be called unconfirmed", f.Message)
				}
			}
		})
	}
}
