package harness

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestOnlyOnSwitchesToProcesses checks that a run with containers does not skip a test that
// needs processes, and that other tests keep their containers.
func TestOnlyOnSwitchesToProcesses(t *testing.T) {
	t.Setenv("SIGNET_TEST_BACKEND", string(Docker))
	OnlyOn(t, Process, Docker)
	if got := CurrentBackend(t); got != Docker {
		t.Fatalf("a test that accepts containers got the backend %s", got)
	}
	t.Cleanup(func() {
		processTests.Delete(t.Name())
		if t.Skipped() {
			t.Error("the test was skipped")
		}
	})
	OnlyOn(t, Process)
	t.Run("subtest", func(t *testing.T) {
		if got := CurrentBackend(t); got != Process {
			t.Errorf("got the backend %s, want process", got)
		}
	})
}

func TestFindVaultBin(t *testing.T) {
	for name, c := range map[string]struct {
		script  string
		env     map[string]string
		wantErr string
	}{
		"Vault":          {script: "echo 'Vault v1.19.0 (7eeafb6), built 2025-03-04'"},
		"OpenBao":        {script: "echo OpenBao v2.7.2", env: map[string]string{"SIGNET_TEST_BACKEND": "process"}},
		"only exits":     {script: "exit 0", wantErr: "neither Vault nor OpenBao"},
		"fails":          {script: "echo Vault v2.0.1; exit 1", wantErr: "exit status 1"},
		"relative path":  {env: map[string]string{"SIGNET_VAULT_BIN": "vault"}, wantErr: "absolute path"},
		"with a server":  {env: map[string]string{"SIGNET_TEST_VAULT_ADDR": "set"}, wantErr: "selects another server"},
		"with container": {env: map[string]string{"SIGNET_TEST_BACKEND": "docker"}, wantErr: "selects another server"},
	} {
		path := filepath.Join(t.TempDir(), "vault")
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+c.script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		env := map[string]string{"SIGNET_VAULT_BIN": path}
		maps.Copy(env, c.env)

		got, err := findVaultBin(func(name string) string { return env[name] })
		switch {
		case c.wantErr == "" && (err != nil || got.path != path || !strings.Contains(c.script, got.version)):
			t.Errorf("%s: got %+v, %v", name, got, err)
		case c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)):
			t.Errorf("%s: got error %v, want %q", name, err, c.wantErr)
		}
	}
}
