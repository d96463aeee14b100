package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil"
)

// A ticket uses `vault write NAME=VALUE`, which sends every value as a string.
func TestRoleWrittenWithStrings(t *testing.T) {
	changed := kinds{reconcile.RoleChanged}

	for name, c := range map[string]struct {
		policies any
		want     kinds
	}{
		"own policy":              {policies: "signet-issuer"},
		"another policy":          {policies: "admin", want: changed},
		"the keeper's policy":     {policies: "signet-keeper", want: changed},
		"second policy":           {policies: "signet-issuer,admin", want: changed},
		"second policy in a list": {policies: []string{"signet-issuer", "admin"}, want: changed},
		"empty":                   {policies: "", want: changed},
		"null":                    {want: changed},
	} {
		t.Run(name, func(t *testing.T) {
			body := issuerRole()
			for field, value := range body {
				body[field] = fmt.Sprint(value)
			}
			body["token_policies"] = c.policies
			forEachForm(t, func(t *testing.T, form logForm) {
				worldWith(form, oneRequest("update", "auth/approle/role/signet-issuer", body)).compare(t).wantKinds(t, name, c.want...)
			})
		})
	}
}

const (
	auditedHeaders = "sys/config/auditing/request-headers/"
	headsHeader    = auditedHeaders + "X-Correlation-Id"
)

func TestChangesToHeadsHeader(t *testing.T) {
	hmac := func(value any) map[string]any { return map[string]any{"hmac": value} }
	auditors := map[string]struct {
		salts   []string // one for each audit device
		edit    func(*reconcile.Config)
		canHash bool
	}{
		"token":             {salts: []string{ourSalt}, canHash: true},
		"our device first":  {salts: []string{ourSalt, otherSalt}, canHash: true},
		"our device second": {salts: []string{otherSalt, ourSalt}, canHash: true},
		"another device":    {salts: []string{otherSalt}},
		"no token":          {salts: []string{ourSalt}, edit: func(cfg *reconcile.Config) { cfg.Hasher = nil }},
		"Vault down":        {salts: []string{ourSalt}, edit: func(cfg *reconcile.Config) { cfg.Hasher = brokenHasher{} }},
	}
	for name, c := range map[string]struct {
		event              func(*world)
		enables, needsHash bool
	}{
		"enabled with JSON":    {event: oneRequest("update", headsHeader, hmac(false)), enables: true},
		"enabled in lowercase": {event: oneRequest("update", strings.ToLower(headsHeader), hmac(false)), enables: true},
		"enabled with the CLI": {event: oneRequest("update", headsHeader, hmac("false")), enables: true, needsHash: true},
		"hashed with JSON":     {event: oneRequest("update", headsHeader, hmac(true))},
		"hashed with the CLI":  {event: oneRequest("update", headsHeader, hmac("true"))},
		"body excluded":        {event: func(w *world) { w.request("update", headsHeader) }},
		"another field":        {event: oneRequest("update", headsHeader, map[string]any{"hmac": false, "header": "Authorization"})},
		"deleted":              {event: oneRequest("delete", headsHeader, hmac(false))},
		"another header":       {event: oneRequest("update", auditedHeaders+"Authorization", hmac(false))},
		"longer name":          {event: oneRequest("update", headsHeader+"-2", hmac(false))},
	} {
		for auditorName, auditor := range auditors {
			t.Run(name+"/"+auditorName, func(t *testing.T) {
				w := worldWith(hashedLog, c.event)
				cfg := w.config()
				cfg.Log.Paths = nil
				for _, salt := range auditor.salts {
					// The world hashes request bodies with our salt for every device.
					log := strings.ReplaceAll(w.deviceLog([]part{{salt: salt}}), hashWith(ourSalt, "false"), hashWith(salt, "false"))
					cfg.Log.Paths = append(cfg.Log.Paths, testutil.TempFile(t, "audit.log", log))
				}
				if auditor.edit != nil {
					auditor.edit(&cfg)
				}
				result := compare(t, cfg, t.TempDir())

				id := w.entries[w.eventStart].requestID
				var got []string
				for _, f := range result.findings {
					if f.RequestID == id {
						got = append(got, string(f.Kind))
					}
				}
				for _, action := range result.summary.Actions.Listed {
					if action.RequestID == id {
						got = append(got, action.Description)
					}
				}
				want := string(reconcile.AuditDeviceChanged)
				if c.enables && (auditor.canHash || !c.needsHash) {
					want = "enabled heads in Vault's audit log (X-Correlation-Id)"
				}
				if !slices.Equal(got, []string{want}) {
					t.Errorf("got %q, want only %q", got, want)
				}
			})
		}
	}
}

// An acceptance must give a clean period whether the request is a finding or a note.
func TestAcceptedEnablingOfHeads(t *testing.T) {
	for name, token := range map[string]bool{"token": true, "no token": false} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(hashedLog, oneRequest("update", headsHeader, map[string]any{"hmac": "false"}))
			cfg := w.config()
			cfg.Accepted = reconcile.Acceptances{{ID: w.entries[w.eventStart].requestID}: {}}
			if !token {
				cfg.Hasher = nil
			}
			compare(t, cfg, t.TempDir()).wantKinds(t, name)
		})
	}
}

func TestTuningByPathInsideMount(t *testing.T) {
	for path, want := range map[string]kinds{
		"sys/mounts/transit/x/tune":      {reconcile.MountChanged},
		"sys/auth/approle/x/tune":        {reconcile.AuditDeviceChanged},
		"sys/mounts/auth/approle/x/tune": {reconcile.AuditDeviceChanged},
		"sys/mounts/transit2/x/tune":     nil,
		"sys/auth/approle2/x/tune":       nil,
	} {
		t.Run(path, func(t *testing.T) {
			tune := oneRequest("update", path, map[string]any{"audit_non_hmac_response_keys": "hmac"})
			worldWith(unhashedLog, tune).compare(t).wantKinds(t, path, want...)
		})
	}
}
