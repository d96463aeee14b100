package stack

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestEnvFileQuotesValues(t *testing.T) {
	got := envFile([]envVar{
		{name: "A", value: "plain"},
		{name: "B", value: `it's $HOME "x" \`},
	})
	want := "export A='plain'\nexport B='it'\\''s $HOME \"x\" \\'\n"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLoadOrCreateSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client-secret")
	first, err := loadOrCreateSecret(path)
	if err != nil {
		t.Fatal(err)
	}
	second, err := loadOrCreateSecret(path)
	if err != nil {
		t.Fatal(err)
	}
	if second != first {
		t.Errorf("second call returned %s, want %s", second, first)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("mode = %s, want 0600", info.Mode())
	}
}

// Keys must expire as commands arrive, without the test calling FastForward.
func TestMiniredisExpiresInRealTime(t *testing.T) {
	m, err := StartMiniredis("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if err := m.Set("k", "v"); err != nil {
		t.Fatal(err)
	}
	m.SetTTL("k", 500*time.Millisecond)
	deadline := time.Now().Add(10 * time.Second)
	for tick := time.NewTicker(20 * time.Millisecond); m.Exists("k"); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatal("key still exists after 10s")
		}
		if err := pingRedis(t.Context(), m.Addr()); err != nil {
			t.Fatal(err)
		}
	}
}
