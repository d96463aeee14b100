package config_test

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"signet/config"
	"signet/internal/strictyaml"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestSecretRead(t *testing.T) {
	file := func(content string) config.Secret {
		return config.Secret{File: testutil.TempFile(t, "secret", content)}
	}
	dir := t.TempDir()
	t.Setenv("SIGNET_TEST_SECRET", "from env\n")
	t.Setenv("SIGNET_TEST_EMPTY", " ")

	for name, c := range map[string]struct {
		secret config.Secret
		want   string
	}{
		"file":            {file("hvs.abc\r\n"), "hvs.abc"},
		"inner spaces":    {file(" a b "), " a b"},
		"UTF-16":          {file(testutil.UTF16("hvs.abc\r\n")), "hvs.abc"},
		"byte order mark": {file("\ufeffhvs.abc\n"), "hvs.abc"},
		"Windows-1252":    {file("s3cret\xfc\n"), "s3cret\xfc"},
		"random bytes":    {file("\x9c\x00\xff\x17"), "\x9c\x00\xff\x17"},
		"variable":        {config.Secret{Env: "SIGNET_TEST_SECRET"}, "from env"},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := c.secret.Read(); err != nil || got != c.want {
				t.Fatalf("got %q, %v, want %q", got, err, c.want)
			}
		})
	}

	for name, c := range map[string]struct {
		secret config.Secret
		want   string // substring of the error
	}{
		"empty file":                {file(""), "is empty"},
		"only line breaks":          {file("\n\n"), "is empty"},
		"line appended to UTF-16":   {file(testutil.UTF16("s3cret\r\n") + "b\n"), "more than one line"},
		"two lines":                 {file("s3cret\nb\n"), "more than one line"},
		"too long":                  {file(strings.Repeat("s3cret", 20000)), "longer than"},
		"byte order mark, too long": {file("\ufeff" + strings.Repeat("s3cret", 20000)), "longer than"},
		"missing file":              {config.Secret{File: filepath.Join(dir, "none")}, "no such file"},
		"directory":                 {config.Secret{File: dir}, "reading the secret"},
		"named pipe":                {newPipeSecret(t), "is a named pipe"},
		"empty variable":            {config.Secret{Env: "SIGNET_TEST_EMPTY"}, "is empty"},
		"unset variable":            {config.Secret{Env: "SIGNET_TEST_NOT_SET"}, "is not set"},
		"no secret":                 {config.Secret{}, "no secret is configured"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := c.secret.Read()
			expect.Equal(t, "secret", got, "")
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got error %v, want one containing %q", err, c.want)
			}
			if strings.Contains(err.Error(), "s3cret") {
				t.Errorf("error leaks the secret: %v", err)
			}
		})
	}
}

// newPipeSecret returns a Secret backed by a named pipe. The pipe has no writer, so any
// attempt to read it would block.
func newPipeSecret(t *testing.T) config.Secret {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return config.Secret{File: path}
}

func TestLoadRejectsNamedPipe(t *testing.T) {
	if _, err := config.Load(newPipeSecret(t).File); err == nil || !strings.Contains(err.Error(), "is a named pipe") {
		t.Errorf("got %v, want a named pipe error", err)
	}
}

// When every file is missing and SIGNET_SECRET_ID is empty, CheckFiles reports all secret
// and certificate settings, in the order in which they appear in the configuration.
func TestCheckFilesReportsAll(t *testing.T) {
	c, err := config.Load("testdata/good/full.yaml")
	if err != nil {
		t.Fatal(err)
	}

	t.Setenv("SIGNET_SECRET_ID", "")
	var verr *strictyaml.Error
	if err := c.CheckFiles(); !errors.As(err, &verr) {
		t.Fatalf("got error %v, want *strictyaml.Error", err)
	}
	want := []string{
		"listen.tls.cert", "listen.mtls.cert", "vault.ca_cert", "vault.auth.role_id", "vault.auth.secret_id",
		"keeper.vault.auth.role_id", "keeper.vault.auth.secret_id",
		"redis.password", "redis.sentinel_password", "redis.tls.ca_cert", "redis.tls.cert",
	}
	if len(verr.Violations) != len(want) {
		t.Fatalf("got violations %+v, want %v", verr.Violations, want)
	}

	for i, v := range verr.Violations {
		expect.Equal(t, "Where", v.Where, want[i])
		if v.Line == 0 {
			t.Errorf("%s has no line", v.Where)
		}
		if v.Remedy == "" {
			t.Errorf("%s has no remedy", v.Where)
		}
	}
}
