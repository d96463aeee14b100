package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"signet/internal/wait"
)

// pictureReport adds two clients, has them request tokens, and saves the first page of the
// audit report.
func pictureReport(ctx context.Context) error {
	config := os.Getenv("SIGNET_CONFIG")
	dir := filepath.Dir(config)
	for id, tokens := range map[string]int{"orders": 1250, "billing": 180} {
		output, err := run(ctx, "bin/signet", "client", "new", "--file", filepath.Join(dir, "clients.yaml"), "--id", id,
			"--grant", "client_credentials", "--audience", "https://api.example.com", "-o", "json")
		if err != nil {
			return err
		}
		var client struct{ Secret string }
		if err := json.Unmarshal(output, &client); err != nil {
			return err
		}
		if err := awaitRecord(ctx, `"added_clients":["`+id+`"]`); err != nil {
			return err
		}
		if err := requestTokens(ctx, id, client.Secret, tokens); err != nil {
			return err
		}
	}
	report := filepath.Join(dir, "report.html")
	_, err := run(ctx, "bin/signet", "audit", "report", "--config", config, "--vault-log", os.Getenv("SIGNET_VAULT_LOG"), "--out", report)
	if err != nil {
		return err
	}
	return screenshot(ctx, "file://"+report, 760, "docs/report.png")
}

// awaitRecord waits until the issuance records contain text.
func awaitRecord(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for wait.Sleep(ctx, 100*time.Millisecond) {
		records, err := os.ReadFile(os.Getenv("SIGNET_RECORDS"))
		if err != nil || bytes.Contains(records, []byte(text)) {
			return err
		}
	}
	return fmt.Errorf("the issuance records do not contain %q", text)
}
