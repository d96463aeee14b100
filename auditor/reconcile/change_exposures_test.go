package reconcile_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/auditor/reconcile"
)

// readState adds a request that reads a key. The response includes the given extra JSON
// members.
func (w *world) readState(key, members string) {
	w.request("read", "transit/keys/"+key).response = []byte(`{"latest_version":1,"min_decryption_version":1,` + members + `}`)
}

// A key that was exposed (for example, made exportable) before the start of the audit log
// is reported on every run until an auditor accepts the finding.
func TestExposedKey(t *testing.T) {
	for state, want := range map[string]reconcile.Kind{
		`"imported_key":true`:           reconcile.Import,
		`"exportable":true`:             reconcile.KeyConfig,
		`"allow_plaintext_backup":true`: reconcile.KeyConfig,
		`"backup_info":{"version":1}`:   reconcile.Backup,
		`"restore_info":{"version":1}`:  reconcile.Restore,
	} {
		w := worldWith(hashedLog, func(w *world) {
			for range 3 {
				w.readState(hmacRing, state)
			}
		})
		got := w.compare(t)
		got.wantKinds(t, state, want)
		if f := got.findings[0]; f.Principal.Name() != "" || f.Command != "" {
			t.Errorf("%s: the finding implicates a replica that only read the key: %+v", state, f)
		}
		cfg := w.config()
		cfg.Accepted = reconcile.Acceptances{{ID: string(want) + ":" + hmacRing}: {}}
		compare(t, cfg, t.TempDir()).wantKinds(t, state+", accepted")
	}
}

func TestExposureWithLoggedCause(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		w.request("update", "transit/keys/"+hmacRing+"/import").sender = admin
		w.readState(hmacRing, `"imported_key":true`)
	})
	got := w.compare(t)
	got.wantKinds(t, "import followed by a read", reconcile.Import)
	cfg := w.config()
	cfg.Accepted = reconcile.Acceptances{{ID: got.findings[0].RequestID}: {}}
	compare(t, cfg, t.TempDir()).wantKinds(t, "finding accepted by request ID")

	cfg = w.config()
	cfg.Keys[1].Imported = true
	compare(t, cfg, t.TempDir()).wantKinds(t, "configured as imported")
}

// Unhashed client tokens reveal that log_raw is enabled, even if it was enabled before the
// start of the audit log.
func TestRawLog(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	for token, want := range map[string]kinds{"hvs.CAESIJ": {reconcile.AuditDeviceChanged}, "[REDACTED]": nil} {
		log := regexp.MustCompile(`"client_token":"[^"]*"`).ReplaceAllString(string(w.log()), `"client_token":"`+token+`"`)
		cfg := w.config()
		cfg.Log.Stdin = strings.NewReader(log)
		compare(t, cfg, t.TempDir()).wantKinds(t, token, want...)
	}
}
