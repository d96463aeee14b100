//go:build go1.27

package config_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/config"
)

func TestMLDSASettings(t *testing.T) {
	const (
		base = "issuer: https://t.example.com\nvault: {address: https://v, auth: {method: token_file, token_file: t}}\nredis: {insecure: true}\n"
		es   = "{name: es}"
		pq   = "{name: pq, algorithm: ML-DSA-65}"
	)

	for name, c := range map[string]struct {
		text, wantErr string
		wantWarning   bool
	}{
		"unpublished default ring": {text: "rings: [" + pq + ", " + es + "]", wantWarning: true},
		"published default ring":   {text: "rings: [" + pq + "]\nkeys: {publish_post_quantum: true}"},
		"unpublished second ring":  {text: "rings: [" + es + ", " + pq + "]"},
		"empty option":             {text: "rings: [" + pq + "]\nkeys:\n  publish_post_quantum:\n", wantErr: "expected true or false"},
		"JWT profile": {
			text:    "rings: [" + es + "]\njwts: [{name: bot, key: bot, algorithm: ML-DSA-44, claims: {iss: x}}]",
			wantErr: "only for key rings",
		},
	} {
		cfg, err := config.Parse("signet.yaml", []byte(base+c.text))
		if (err != nil) != (c.wantErr != "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%s: got error %v, want %q", name, err, c.wantErr)
		}
		if err != nil {
			continue
		}
		if warnings := fmt.Sprint(cfg.Warnings()); strings.Contains(warnings, `default ring "pq"`) != c.wantWarning {
			t.Errorf("%s: got warnings %s, want a warning = %v", name, warnings, c.wantWarning)
		}
	}
}
