package release_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/redistest"
)

// These expressions match lines of a command's help.
var (
	// flagLine matches the line of a flag, such as
	//
	//	  -o, --output string   table, json or csv (default "table")
	//
	// Its groups are the shorthand, the name, the type of the value and the default. All but the name
	// may be empty.
	flagLine = regexp.MustCompile(`(?m)^ +(?:(-\w), )?--([\w-]+)( \w+)?  .*?(?:\(default (".*"|\d\S*)\))?$`)
	// commandLine matches the line of a subcommand. Its group is the name.
	commandLine = regexp.MustCompile(`(?m)^  ([a-z]+)  `)
)

// compareFlags compares the names, shorthands and defaults of the flags of all commands. It reads
// them from the help. The help does not show deprecated flags, which scripts may still use. So
// compareFlags tries each flag of the golden file that the help does not show.
func (s *shell) compareFlags(t *testing.T) {
	f := facts{}
	s.addFlags(t, f, "")
	if !*update { // an update writes the golden file anew, from the help alone
		for flag, values := range readGolden(t, "flags.txt") {
			if len(f[flag]) == 0 && s.acceptsFlag(t, flag, values) {
				f.add(flag, values...)
			}
		}
	}
	f.compare(t, "flags.txt")
}

// addFlags adds the flags of a command and of its subcommands to the facts. command is "" for
// signet itself, and ends in a space otherwise.
func (s *shell) addFlags(t *testing.T, f facts, command string) {
	t.Helper()
	_, help := s.run(t, command+"--help")
	for _, found := range flagLine.FindAllStringSubmatch(help, -1) {
		shorthand, name, valueType, defaultValue := found[1], found[2], found[3], found[4]
		if name == "help" {
			continue
		}
		flag := command + "--" + name
		if valueType == "" {
			f.add(flag, "switch")
		} else {
			f.add(flag, "value")
		}
		if shorthand != "" {
			f.add(flag, shorthand)
		}
		if defaultValue != "" {
			f.add(flag, "default "+defaultValue)
		}
	}
	_, subcommands, _ := strings.Cut(help, "Available Commands:\n")
	subcommands, _, _ = strings.Cut(subcommands, "\n\n")
	for _, found := range commandLine.FindAllStringSubmatch(subcommands, -1) {
		if name := found[1]; name != "help" && name != "completion" { // the command library adds these two
			s.addFlags(t, f, command+name+" ")
		}
	}
}

// acceptsFlag reports whether a command accepts a flag. flag has the form "COMMAND --NAME". values
// are the values of the flag in the golden file.
func (s *shell) acceptsFlag(t *testing.T, flag string, values []string) bool {
	t.Helper()
	lines := []string{flag + "=x", flag + "=1", flag + "=1s"} // for a text, a number and a duration
	if slices.Contains(values, "switch") {
		lines = []string{flag}
	}
	return slices.ContainsFunc(lines, func(line string) bool {
		code, _ := s.run(t, line+" --help") // with --help the command does nothing
		return code == 0
	})
}

// compareExitCodes runs the command lines in the golden file, and compares their exit codes. The
// tests of cmd/signet check the exit codes of wrong usage.
func (s *shell) compareExitCodes(t *testing.T) {
	f := facts{}
	var mu sync.Mutex // guards f
	t.Run("Lines", func(t *testing.T) {
		for line, codes := range readGolden(t, "exit_codes.txt") {
			t.Run(line, func(t *testing.T) {
				t.Parallel()
				code, _ := s.runPatiently(t, line, codes...)
				mu.Lock()
				defer mu.Unlock()
				f.add(line, code)
			})
		}
	})
	f.compare(t, "exit_codes.txt")
}

// compareOutput compares the JSON and CSV output of commands, which scripts read. Some of the
// commands end with exit code 3, because they find faults in misuse.log or unfit.yaml. refreshedToken
// is an access token that was issued by a refresh.
func (s *shell) compareOutput(t *testing.T, refreshedToken string) {
	for name, line := range map[string]string{
		"audit_reconcile":  "audit reconcile --vault-log misuse.log --records records.jsonl -o json",
		"audit_report":     "audit report --vault-log misuse.log --records records.jsonl --format json",
		"audit_report_csv": "audit report --vault-log misuse.log --records records.jsonl --format csv",
		"audit_trace":      "audit trace " + refreshedToken + " --vault-log audit.log --records records.jsonl -o json",
		"client_new":       "client new --id orders --grant issue --audience https://api.example.com --subject user:* -o json",
		"keys_list":        "keys list -o json",
		"sessions_count":   "sessions list -o json",
		"sessions_list":    "sessions list --subject user:alice -o json",
		"vault_check":      "vault check --config unfit.yaml -o json",
	} {
		t.Run(name, func(t *testing.T) {
			code, out := s.runPatiently(t, line, "0", "3")
			f := facts{"exit code": {code}}
			if strings.HasSuffix(line, "csv") {
				f.addCSV(t, out)
			} else {
				f.addJSON(t, "", out)
			}
			f.compare(t, "output/"+name+".txt")
		})
	}
}

// compareServices compares the exit codes of `signet serve` and `signet keeper` after SIGTERM,
// and those defaults of the configuration that only a running replica shows.
func (s *shell) compareServices(t *testing.T) {
	waitReady := func() {
		integration.Eventually(t, 30*time.Second, "the service is ready", func() bool { return s.service.Probe("/readyz") == http.StatusOK })
	}
	keeperCode, _ := s.run(t, "keeper --config services.yaml", waitReady)
	var maxAge, staleIfError int // in seconds
	serveCode, out := s.run(t, "serve --config services.yaml", func() {
		waitReady()
		cacheControl := s.service.Get(t, "/.well-known/jwks.json").Header.Get("Cache-Control")
		if _, err := fmt.Sscanf(cacheControl, "public, max-age=%d, stale-if-error=%d", &maxAge, &staleIfError); err != nil {
			t.Errorf("Cache-Control: %s: %v", cacheControl, err)
		}
	})
	// The max-age of an answer is up to a tenth less than keys.jwks_max_age, so that verifiers do not all
	// fetch the JWK set at the same time. Rounding to minutes gives the default.
	defaultMaxAge := (time.Duration(maxAge) * time.Second).Round(time.Minute)
	facts{
		"keeper ends after SIGTERM":   {strconv.Itoa(keeperCode)},
		"serve ends after SIGTERM":    {strconv.Itoa(serveCode)},
		"default keys.jwks_max_age":   {formatDuration(defaultMaxAge)},
		"default keys.stale_if_error": {formatDuration(time.Duration(staleIfError) * time.Second)},
		"default audit.stdout":        {strconv.FormatBool(strings.Contains(out, `"event":"start"`))},
	}.compare(t, "services.txt")
}

// compareConfiguration checks that the program accepts every configuration in testdata/config, as
// the release does.
func (s *shell) compareConfiguration(t *testing.T) {
	if err := os.CopyFS(filepath.Join(s.dir, "accepted"), os.DirFS("testdata/config")); err != nil {
		t.Fatal(err)
	}
	// These are the files that the configurations name.
	pem := redistest.Certificates(t)
	s.write(t, "accepted/cert.pem", s.read(t, pem.Cert))
	s.write(t, "accepted/key.pem", s.read(t, pem.Key))
	s.write(t, "accepted/secret", "x")
	for _, name := range []string{"largest", "smallest", "defaults", "up_to_defaults", "down_to_defaults"} {
		if code, _ := s.run(t, "serve --check --config accepted/"+name+".yaml"); code != 0 {
			reportBreak(t, "config/"+name+".yaml", "exit code 0", fmt.Sprintf("exit code %d, with the violations above", code))
		}
	}
}
