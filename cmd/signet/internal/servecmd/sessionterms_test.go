package servecmd

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/issuer"
	"signet/refresh"
	"signet/server/connect"
)

// TestSessionTerms combines the section refresh of signet.yaml with a client's entry in
// clients.yaml:
//   - The value in the entry must apply, but not beyond the limit in signet.yaml. A value beyond
//     that limit must lead to a warning, and the limit applies.
//   - LostAfter must be set only if the entry has a grace, and more than 30 s of it apply.
func TestSessionTerms(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	const defaultIdle, defaultGrace = 7 * day, 30 * time.Second
	for _, c := range []struct {
		refresh, entry string // in signet.yaml and clients.yaml
		want           refresh.SessionPolicy
		wantWarning    string
	}{
		{refresh: "{}", entry: "", want: refresh.SessionPolicy{Idle: defaultIdle, Grace: defaultGrace}},
		{refresh: "{grace: 0s}", entry: "", want: refresh.SessionPolicy{Idle: defaultIdle}},
		{refresh: "{grace: 24h}", entry: "", want: refresh.SessionPolicy{Idle: defaultIdle, Grace: day}},

		{refresh: "{}", entry: "grace: 0s", want: refresh.SessionPolicy{Idle: defaultIdle}},
		{refresh: "{}", entry: "grace: 30s", want: refresh.SessionPolicy{Idle: defaultIdle, Grace: 30 * time.Second}},
		{refresh: "{}", entry: "grace: 24h", want: refresh.SessionPolicy{Idle: defaultIdle, Grace: day, LostAfter: 30 * time.Second}},
		{
			refresh: "{grace: 24h}", entry: "grace: 48h",
			want:        refresh.SessionPolicy{Idle: defaultIdle, Grace: day, LostAfter: 30 * time.Second},
			wantWarning: "clients[app].grace: 48h is longer than",
		},
		{
			refresh: "{grace: 30s}", entry: "grace: 24h",
			want:        refresh.SessionPolicy{Idle: defaultIdle, Grace: 30 * time.Second},
			wantWarning: "so 30s applies",
		},

		{refresh: "{}", entry: "idle: 720h", want: refresh.SessionPolicy{Idle: 30 * day, Grace: defaultGrace}},
		{
			refresh: "{idle: 24h}", entry: "idle: 48h",
			want:        refresh.SessionPolicy{Idle: day, Grace: defaultGrace},
			wantWarning: "so 24h applies",
		},
	} {
		name := fmt.Sprintf("refresh: %s, entry: %s", c.refresh, c.entry)
		path := clitest.WriteConfig(t, map[string]string{
			"signet.yaml":  clitest.ValidConfig + "refresh: " + c.refresh + "\n",
			"token":        "x",
			"clients.yaml": "clients: [{id: app, " + c.entry + "}]\n",
		})
		cfg, err := config.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		registryConfig := connect.ClientsConfig(cfg)
		registryConfig.Logger = slog.New(slog.NewTextHandler(&log, nil))
		registry, err := clients.Open(registryConfig)
		if err != nil {
			t.Fatal(err)
		}
		defaults := refresh.SessionPolicy{Idle: cfg.Refresh.Idle, Grace: cfg.Refresh.Grace}
		terms := issuer.SessionTerms(defaults, registry)
		if got := terms("app"); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
		if got := terms("removed"); got != defaults {
			t.Errorf("%s: a client without an entry has %+v, want %+v", name, got, defaults)
		}

		// `serve --check` must warn as the log does.
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--config", path)
		for _, text := range []string{stderr, log.String()} {
			clitest.WantTexts(t, text, c.wantWarning)
			// A warning about a value beyond the limit says which value applies.
			if c.wantWarning == "" && strings.Contains(text, "applies") {
				t.Errorf("%s: it warns: %s", name, text)
			}
		}
	}
}
