package config_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"signet/config"
)

func TestAuditorNamespaceDefault(t *testing.T) {
	for setting, want := range map[string]string{"": "/", "namespace: org/team": "org/team"} {
		t.Run(want, func(t *testing.T) {
			c, err := config.Parse("signet.yaml", []byte(`issuer: https://tokens.example.com
rings: [{name: signet-es256}]
redis: {tls: {}}
auditor: {vault: {auth: {method: kubernetes, role: signet-auditor}}}
vault:
  address: https://vault.example.com:8200
  auth: {method: token_file, token_file: token}
  `+setting))
			if err != nil {
				t.Fatal(err)
			}
			if got := c.Auditor.Namespace; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func parseAuditor(path, section string) (*config.Config, error) {
	return config.Parse(path, []byte(`issuer: https://tokens.example.com
rings: [{name: signet-es256}]
redis: {tls: {}}
vault: {address: "https://vault.example.com:8200", auth: {method: token_file, token_file: token}}
auditor: `+section))
}

func TestAuditorPatternNeedsWholeDate(t *testing.T) {
	for pattern, valid := range map[string]bool{
		"/logs/*/%Y%m%d*/vault.*": true,
		"%Y/%Y-%m-%d.log":         true,
		"/logs/vault.*":           false,
		"/logs/%Y%m*":             false,
		"/logs/%Y%m%d%H":          false,
		"/logs/%Y%m%d/[a":         false,
	} {
		t.Run(pattern, func(t *testing.T) {
			if _, err := parseAuditor("signet.yaml", `{vault_log: "`+pattern+`"}`); (err == nil) != valid {
				t.Errorf("got %v, want valid = %t", err, valid)
			}
		})
	}
}

func TestAuditorPatternTakesConfigDirectoryLiterally(t *testing.T) {
	const dir = "/srv/[prod] 100%d/"
	c, err := parseAuditor(dir+"signet.yaml", `{records: "%Y%m%d.*"}`)
	if err != nil {
		t.Fatal(err)
	}
	glob := strings.NewReplacer("%Y", "2026", "%m", "03", "%d", "01").Replace(c.Auditor.Records)
	if ok, err := filepath.Match(glob, dir+"20260301.log"); !ok {
		t.Errorf("%s does not match: %v", glob, err)
	}
}

func TestAuditorLists(t *testing.T) {
	for section, want := range map[string]string{
		"{replicas: [a, b], roles: [r]}": "[a b] [r] []",
		`{seen: [a.log, "/b/*"]}`:        "[] [] [/etc/a.log /b/*]",
		"{seen: a.log}":                  "[] [] [/etc/a.log]",
		"{replicas: 'a,b'}":              "comma",
		`{replicas: [a, ""]}`:            "empty",
		`{seen: ""}`:                     "empty",
	} {
		t.Run(section, func(t *testing.T) {
			c, err := parseAuditor("/etc/signet.yaml", section)
			got := fmt.Sprint(err)
			if err == nil {
				got = fmt.Sprint(c.Auditor.Replicas, c.Auditor.Roles, c.Auditor.Seen)
			}
			if !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
