package main

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestCompletionSuitsValue(t *testing.T) {
	// Cobra ends its output with one of these directives for the shell.
	const (
		files       = ":0"
		noFiles     = ":4"
		directories = ":16"
	)
	entry := func(id string) string {
		return "  - {id: " + id + ", secrets: ['sha256:" + strings.Repeat("ab", 32) + "']}\n"
	}
	t.Chdir(clitest.NewDir(t, map[string]string{
		"signet.yaml":  clitest.ValidConfig,
		"clients.yaml": "clients:\n" + entry("login") + entry("orders"),
		"other.yaml":   "clients:\n" + entry("cart"),
		"invalid.yaml": "clients:\n" + entry("cart") + entry("'not an ID'") + "  - {id: typo, tll: 5m}\n",
		"broken.yaml":  "clients: [",
	}))

	for line, want := range map[string]string{
		"client show":              "login orders " + noFiles,
		"client secret":            "login orders " + noFiles,
		"client remove":            "login orders " + noFiles,
		"client remove --id":       "login orders " + noFiles,
		"client access --client":   "login orders " + noFiles,
		"sessions list --client":   "login orders " + noFiles,
		"sessions revoke --client": "login orders " + noFiles,
		"audit tokens --client":    "login orders " + noFiles,

		"client secret --file other.yaml":                       "cart " + noFiles,
		"client secret --file other.yaml --config missing.yaml": "cart " + noFiles,
		"client remove --file invalid.yaml":                     "cart typo " + noFiles,
		"client remove --file broken.yaml":                      noFiles,
		"client show --config missing.yaml":                     noFiles,
		"client show orders":                                    noFiles,

		// These name a new client.
		"client add":      noFiles,
		"client add --id": noFiles,
		"init --client":   noFiles,

		"audit report --format": "html json csv " + noFiles,
		"audit report --period": "hour day week " + noFiles,
		"client add --typ":      "at+jwt JWT " + noFiles,
		"keeper --log-level":    "debug info warn error " + noFiles,
		"serve --log-level":     "debug info warn error " + noFiles,

		"keys list":                 noFiles,
		"client access":             noFiles,
		"token --issuer":            noFiles,
		"keys publish --out":        directories,
		"audit report --out":        files,
		"audit trace":               files,
		"client diff --old-clients": files,
		"serve --config":            files,
		"vault init --bound-to":     files,
	} {
		t.Run(line, func(t *testing.T) {
			stdout, _ := signet.Run(t, clitest.ExitOK, append(strings.Fields("__complete "+line), "")...)

			expect.Equal(t, "completions", unwrapped(stdout), want)
		})
	}
}
