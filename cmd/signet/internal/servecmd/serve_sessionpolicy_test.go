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

// A client's session settings are subject to any limits in the refresh section of
// signet.yaml. A larger value is capped, and a warning is logged. LostAfter is set only if
// the client has its own grace setting and the effective grace period exceeds 30s.
func TestSessionPolicy(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	const defaultIdle, defaultGrace = 7 * day, 30 * time.Second
	for _, c := range []struct {
		refresh, entry string // YAML for signet.yaml and clients.yaml, respectively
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
			wantWarning: "so 30s is used",
		},

		{refresh: "{}", entry: "idle: 720h", want: refresh.SessionPolicy{Idle: 30 * day, Grace: defaultGrace}},
		{
			refresh: "{idle: 24h}", entry: "idle: 48h",
			want:        refresh.SessionPolicy{Idle: day, Grace: defaultGrace},
			wantWarning: "so 24h is used",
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
		policy := issuer.SessionPolicies(registryConfig.Defaults, registry)
		if got := policy("app"); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if got := policy("removed"); got != defaults {
			t.Errorf("%s: unknown client: got %+v, want %+v", name, got, defaults)
		}

		// `serve --check` prints the same warning as the log.
		_, stderr := signet.Run(t, clitest.ExitOK, "serve", "--check", "--config", path)
		for _, text := range []string{stderr, log.String()} {
			clitest.WantContains(t, text, c.wantWarning)
			// Every warning about a capped value names the client.
			if c.wantWarning == "" && strings.Contains(text, "clients[app]") {
				t.Errorf("%s: unexpected warning: %s", name, text)
			}
		}
	}
}
