package keyscmd

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/admin/keyadmin"
	"signet/audit"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

type keysFixture struct{ *clitest.Deployment }

func newKeysFixture(t *testing.T) *keysFixture {
	t.Helper()
	return &keysFixture{clitest.NewDeployment(t)}
}

// keys runs a command of `signet keys`. It ends the test if the exit code is not wantCode, and
// fails it for each text that the command does not print.
func (f *keysFixture) keys(t *testing.T, wantCode int, args []string, texts ...string) (stdout, stderr string) {
	t.Helper()
	args = append([]string{"keys"}, args...)
	stdout, stderr = signet.Run(t, wantCode, append(args, "--config", f.Config)...)
	clitest.WantTexts(t, stdout+stderr, texts...)
	return stdout, stderr
}

// addRing adds a ring to the configuration, and its key to Vault.
func (f *keysFixture) addRing(t *testing.T, name, algorithm, keyType string) {
	t.Helper()
	f.Vault.CreateKey(name, keyType)
	text, err := os.ReadFile(f.Config)
	if err != nil {
		t.Fatal(err)
	}
	const rings = "rings:\n"
	entry := "  - {name: " + name + ", algorithm: " + algorithm + "}\n"
	filetest.Write(t, f.Config, strings.Replace(string(text), rings, rings+entry, 1))
}

// refuse has Vault refuse all requests to a path, as if the token's policy did not allow them.
func (f *keysFixture) refuse(path string) {
	f.Vault.Fail(func(_, requested string) error {
		if requested == path {
			return &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"permission denied"}}
		}
		return nil
	})
}

// kids returns the kids that `signet keys list` shows, by ring and version.
func (f *keysFixture) kids(t *testing.T) map[string]map[int]string {
	t.Helper()
	stdout, _ := f.keys(t, clitest.ExitOK, []string{"list", "-o", "json"})
	var list struct {
		Rings []struct {
			Ring     string
			Versions []struct {
				Version int
				KID     string
			}
		}
	}
	if err := json.Unmarshal([]byte(stdout), &list); err != nil {
		t.Fatalf("%v in %s", err, stdout)
	}
	kids := map[string]map[int]string{}
	for _, r := range list.Rings {
		kids[r.Ring] = map[int]string{}
		for _, v := range r.Versions {
			kids[r.Ring][v.Version] = v.KID
		}
	}
	return kids
}

// TestKeysListNamesConfig lists a revoked key that Vault still has. The command that revokes it again must be about
// the same configuration.
func TestKeysListNamesConfig(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.kids(t)["es"][1]
	filetest.Write(t, f.Config, string(filetest.Read(t, f.Config))+"keys: {revoked_kids: ["+kid+"]}\n")
	f.keys(t, clitest.ExitOK, []string{"list"}, "STILL LISTED by es: signet keys revoke --kid "+kid+" --config "+f.Config+"\n")
}

// TestKeysListRevoked lists revoked kids whose versions are trimmed, only retired, and still listed.
func TestKeysListRevoked(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Rotate("es")
	f.Vault.Rotate("es")
	kids := f.kids(t)["es"]
	f.Vault.SetMinimums("es", vaulttest.Minimums{MinDec: 3, MinEnc: 3})
	if _, err := f.Vault.Write(t.Context(), "transit/keys/es/trim", map[string]string{"min_available_version": "2"}, nil); err != nil {
		t.Fatal(err)
	}
	filetest.Write(t, f.Config, string(filetest.Read(t, f.Config))+"keys: {revoked_kids: ["+kids[2]+", "+kids[3]+"]}\n")
	f.Redis.HSet("signet:revoked", kids[1], `{"ring":"es","version":1,"at":"2020-01-01T01:00:00+01:00"}`)
	f.Redis.HSet("signet:revoked", kids[2], `{"ring":"es","version":2,"at":"2020-01-02T00:00:00Z"}`)

	stdout, _ := f.keys(t, clitest.ExitOK, []string{"list"})
	clitest.WantTexts(t, strings.Join(strings.Fields(stdout), " "),
		kids[3]+" - - - config STILL LISTED by es: signet keys revoke --kid "+kids[3],
		kids[1]+" es 1 2020-01-01 00:00:00 redis gone",
		kids[2]+" es 2 2020-01-02 00:00:00 config,redis NOT DELETED: signet keys revoke --ring es --version 2")

	stdout, _ = f.keys(t, clitest.ExitOK, []string{"list", "-o", "json"})
	clitest.WantTexts(t, strings.Join(strings.Fields(stdout), ""), `],"revoked":[`+
		`{"kid":"`+kids[3]+`","at":null,"lists":["config"],"still_listed_by":"es"},`+
		`{"kid":"`+kids[1]+`","ring":"es","version":1,"at":"2020-01-01T00:00:00Z","lists":["redis"]},`+
		`{"kid":"`+kids[2]+`","ring":"es","version":2,"at":"2020-01-02T00:00:00Z","lists":["config","redis"]}`+
		`],"notes":[`)
}

// TestKeysList lists a ring with one version, as a table and as JSON.
func TestKeysList(t *testing.T) {
	f := newKeysFixture(t)
	// 90 days are the default rotation period. ~ marks a planned time.
	stdout, stderr := f.keys(t, clitest.ExitOK, []string{"list"}, "RING", "active", "of 90d", "~")
	if lines := strings.Count(stdout, "\n"); lines != 2 {
		t.Errorf("%d lines, want the header and one version:\n%s", lines, stdout)
	}
	if strings.Contains(stdout, "REVOKED") {
		t.Errorf("it lists revoked kids:\n%s", stdout)
	}
	// Without a report of a replica's max_ttl, one note is expected: tokens count as living for
	// 12h.
	if strings.Contains(stderr, "note") && !strings.Contains(stderr, "count as living for 12h") {
		t.Errorf("notes: %s", stderr)
	}

	stdout, _ = f.keys(t, clitest.ExitOK, []string{"list", "-o", "json"})
	var list struct {
		Rings []struct {
			Ring     string
			Versions []map[string]any
		}
		Revoked, Notes []any
	}
	if err := json.Unmarshal([]byte(stdout), &list); err != nil {
		t.Fatalf("%v in %s", err, stdout)
	}
	if list.Revoked == nil || list.Notes == nil {
		t.Errorf("a list is null in %s", stdout)
	}
	if len(list.Rings) != 1 {
		t.Fatalf("%d rings, want 1: %s", len(list.Rings), stdout)
	}
	for _, name := range []string{"version", "kid", "state", "created_at", "signs_from", "signs_until", "retires_at", "age_seconds", "use", "public_key"} {
		if _, ok := list.Rings[0].Versions[0][name]; !ok {
			t.Errorf("no %s in %s", name, stdout)
		}
	}
	withoutIndent := strings.Join(strings.Fields(stdout), " ")
	clitest.WantTexts(t, withoutIndent, `"reason": "no newer version may sign"`) // of retires_at
}

// TestKeysLeaveDerivations lists a ring whose kids Vault derives. If audit.file is configured, the file for
// records of commands must have a record of each derivation. Otherwise the command must work without it.
func TestKeysLeaveDerivations(t *testing.T) {
	f := newKeysFixture(t)
	f.addRing(t, "hs", "HS256", "hmac")
	f.Vault.Rotate("hs")
	if _, stderr := f.keys(t, clitest.ExitOK, []string{"list", "--ring", "hs"}); strings.Contains(stderr, "record") {
		t.Errorf("without audit.file: %s", stderr)
	}

	serviceFile := filepath.Join(t.TempDir(), "issuance.jsonl")
	filetest.Write(t, f.Config, string(filetest.Read(t, f.Config))+"audit: {stdout: false, replica: host-1, file: "+serviceFile+"}\n")
	f.keys(t, clitest.ExitOK, []string{"list", "--ring", "hs"})
	derived := clitest.ReadCommandRecords(t, serviceFile+audit.CommandsSuffix, audit.EventDerived)
	if len(derived) != 2 || derived[0].Ring != "hs" || derived[0].KeyVersion != 1 || derived[1].KeyVersion != 2 {
		t.Errorf("%+v, want one of each version", derived)
	}
}

// TestKeysNeedsTerminal runs commands that ask for a confirmation where there is no terminal.
// They must fail before they read anything from Vault.
func TestKeysNeedsTerminal(t *testing.T) {
	f := newKeysFixture(t)
	for _, args := range [][]string{{"rotate"}, {"retire"}, {"trim"}, {"revoke", "--all"}} {
		f.keys(t, clitest.ExitUsage, args, "use --yes, or --dry-run")
	}
	if f.Vault.Calls("read", "transit/keys/es") > 0 {
		t.Error("the ring was read from Vault")
	}
}

// TestKeysWrongUsage gives flags that are wrong, empty, or do not fit together. Each command must
// end with the exit code of wrong usage.
func TestKeysWrongUsage(t *testing.T) {
	f := newKeysFixture(t)
	for _, args := range [][]string{
		{"list", "-o", "xml"},
		{"list", "extra"},

		// A ring or a version that is not there.
		{"list", "--ring", "other"},
		{"rotate", "--yes", "--ring", "other"},
		{"retire", "--yes", "--to", "-1"},
		{"retire", "--yes", "--to", "9"},
		{"trim", "--yes", "--ring", "other"},
		{"revoke", "--yes", "--version", "7"},
		{"revoke", "--yes", "--kid", "x"},

		// Empty flags, which must not mean every ring or every version.
		{"list", "--ring", ""},
		{"rotate", "--yes", "--ring", ""},
		{"retire", "--yes", "--ring", ""},
		{"trim", "--yes", "--ring", ""},
		{"revoke", "--yes", "--all", "--ring", ""},
		{"revoke", "--yes", "--all", "--kid", ""},
		{"revoke", "--yes", "--all", "--version", "0"},
		{"revoke", "--yes", "--all", "--rotate", "--above", "0"},

		// Nothing to revoke, and two things that exclude each other.
		{"revoke", "--yes"},
		{"revoke", "--yes", "--all", "--kid", strings.Repeat("A", 43)},
	} {
		f.keys(t, clitest.ExitUsage, args)
	}
}

// TestKeysDryRun prints the plan of each command, for a ring whose second version can sign: the version
// is 50 hours old, and the default publish_delay is 24 hours. Nothing may be written to Vault or Redis.
func TestKeysDryRun(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Rotate("es")
	f.Vault.SetCreationTime("es", 1, time.Now().Add(-100*time.Hour))
	f.Vault.SetCreationTime("es", 2, time.Now().Add(-50*time.Hour))
	f.keys(t, clitest.ExitOK, []string{"rotate", "--dry-run"}, "transit/keys/es/rotate", "version 3")
	f.keys(t, clitest.ExitOK, []string{"retire", "--dry-run"}, "min_encryption_version=2")
	f.keys(t, clitest.ExitOK, []string{"retire", "--dry-run", "--force"}, "min_decryption_version=2", "live tokens of version 1 die")
	f.keys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--all"}, "transit/keys/es/rotate", "min_available_version=3", "before its publish_delay is over")

	f.Vault.Retire("es", 2) // so that version 1 can be trimmed
	f.keys(t, clitest.ExitOK, []string{"trim", "--dry-run"}, "min_available_version=2", "without --force this is refused")

	for _, path := range []string{"/rotate", "/config", "/trim"} {
		if f.Vault.Calls("write", "transit/keys/es"+path) > 0 {
			t.Errorf("a dry run wrote %s", path)
		}
	}
	if f.Redis.Exists("signet:revoked") {
		t.Error("a dry run revoked")
	}
}

// TestKeysRevokeWithoutVault revokes a kid while Vault is sealed. The kid must get onto the revoked list in Redis, and the
// command must fail and say how to finish the revocation. A version cannot be revoked by its number then, because only
// Vault knows its kid.
func TestKeysRevokeWithoutVault(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Seal(true)
	kid := strings.Repeat("A", 43) // a kid has 43 characters
	f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", kid}, "it is sealed", "done: revoked list  "+kid, "run it again", "--kid "+kid)
	f.wantRevoked(t, kid, true)
	f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--version", "1"}, "it is sealed")
}

// wantRevoked fails the test unless a kid is on the revoked list, or is not.
func (f *keysFixture) wantRevoked(t *testing.T, kid string, want bool) {
	t.Helper()
	if got := f.Redis.HGet("signet:revoked", kid) != ""; got != want {
		t.Errorf("the kid %s is on the revoked list: %v, want %v", kid, got, want)
	}
}

// TestKeysRevokeWithoutToken revokes the kid that signs, without a token for Vault, and with one that may not read keys.
// Replicas have a login of their own, and would give no tokens any more. So the kid must only be barred with --force.
func TestKeysRevokeWithoutToken(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.kids(t)["es"][1]
	for wantReason, prepare := range map[string]func(){
		"no Vault token":      func() { clitest.ClearVaultToken(t) },
		"signet-key-operator": func() { t.Setenv("VAULT_TOKEN", "other"); f.refuse("transit/keys/es") },
	} {
		prepare()
		f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", kid}, wantReason, "nothing was done to kid "+kid, "--kid "+kid+" --force")
		f.keys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--kid", kid}, wantReason)
		f.wantRevoked(t, kid, false)
		f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", kid, "--force"}, wantReason, "gives no tokens")
		f.wantRevoked(t, kid, true)
		f.Redis.Del("signet:revoked")
		f.Vault.Fail(nil)
	}
}

// TestKeysRevokeWithoutRight revokes the only version of a ring with a token that may not rotate it, as with that of
// `signet init`. Before, --dry-run must name what the token lacks. Nothing may be done, and the command with --force that
// is printed must work, also if the path of the configuration has a space. A run with the right then finishes it.
func TestKeysRevokeWithoutRight(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.kids(t)["es"][1]
	spaced := filepath.Join(t.TempDir(), "signet of Ann.yaml")
	filetest.Write(t, spaced, string(filetest.Read(t, f.Config)))
	f.Config = spaced
	f.refuse("transit/keys/es/rotate")

	f.keys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--version", "1"}, "your token may not write to transit/keys/es/rotate", "signet-key-operator")
	force := "signet keys revoke --config '" + spaced + "' --ring es --version 1 --force\n"
	f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--version", "1"},
		`ring "es": nothing was done to it, and its key still signs`, "signet-key-operator", "gives no tokens until it has another version", force)
	f.wantRevoked(t, kid, false)

	f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--ring", "es", "--version", "1", "--force"}, "with --force its key is barred", "gives no tokens")
	f.wantRevoked(t, kid, true)
	f.Vault.Fail(nil)
	f.keys(t, clitest.ExitOK, []string{"revoke", "--yes", "--ring", "es", "--version", "1"}, "Version 2 signs now")

	f.Vault.Fail(func(_, path string) error {
		if path == "sys/capabilities-self" {
			return &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"permission denied"}}
		}
		return nil
	})
	f.keys(t, clitest.ExitOK, []string{"revoke", "--dry-run", "--version", "2"}, "whether your token may do this is not known")
}

// runPrintedCommands runs the commands that a failed revocation has printed, and each must succeed. It
// returns them, and what the last one prints.
func runPrintedCommands(t *testing.T, stderr string) (commands, stdout string) {
	t.Helper()
	_, commands, _ = strings.Cut(stderr, "run it again, it does what is left:")
	for line := range strings.Lines(commands) {
		if args, isCommand := strings.CutPrefix(strings.TrimSpace(line), "signet "); isCommand {
			stdout, _ = signet.Run(t, clitest.ExitOK, strings.Fields(args)...)
		}
	}
	return commands, stdout
}

// TestKeysRevokeRepeated runs a revocation that fails, because Redis or Vault does not answer fully. When
// both answer again, the test runs the commands that the first run has printed, and no others. All suspect
// kids must then be on the revoked list and in the last command's lines for the configuration. No ring may
// have more than one new version.
//
// The ring es has the versions 1 and 2. The ring hs has them too, and version 1 cannot sign any more, so
// Vault does not compute its kid: only Redis knows it.
func TestKeysRevokeRepeated(t *testing.T) {
	redisDown := func(f *keysFixture) { f.Redis.SetError("LOADING Redis is loading the dataset in memory") }
	for name, c := range map[string]struct {
		args   []string
		fail   func(f *keysFixture)
		want   map[string][]int // by ring: the versions whose kids must be on the list
		latest map[string]int   // by ring: the latest version afterwards
	}{
		"all versions, without Redis": {
			args: []string{"--all"}, fail: redisDown,
			want: map[string][]int{"es": {1, 2}, "hs": {1, 2}}, latest: map[string]int{"es": 3, "hs": 3},
		},
		"all versions and a new one, without Redis": {
			args: []string{"--all", "--rotate"}, fail: redisDown,
			want: map[string][]int{"es": {1, 2}, "hs": {1, 2}}, latest: map[string]int{"es": 3, "hs": 3},
		},
		"one version, without Redis": {
			args: []string{"--ring", "es", "--version", "2"}, fail: redisDown,
			want: map[string][]int{"es": {2}}, latest: map[string]int{"es": 3, "hs": 2},
		},
		"one version whose kid only Redis knows, without Redis": {
			args: []string{"--ring", "hs", "--version", "1"}, fail: redisDown,
			want: map[string][]int{"hs": {1}}, latest: map[string]int{"es": 2, "hs": 3},
		},
		"all versions, and Vault refuses to trim": {
			args: []string{"--all"}, fail: func(f *keysFixture) { f.refuse("transit/keys/es/trim") },
			want: map[string][]int{"es": {1, 2}, "hs": {1, 2}}, latest: map[string]int{"es": 3, "hs": 3},
		},
		"all versions, without Redis, and Vault refuses to trim": {
			args: []string{"--all"}, fail: func(f *keysFixture) { redisDown(f); f.refuse("transit/keys/es/trim") },
			want: map[string][]int{"es": {1, 2}, "hs": {1, 2}}, latest: map[string]int{"es": 3, "hs": 3},
		},
		"all versions, and a ring cannot be read": {
			args: []string{"--all"}, fail: func(f *keysFixture) { f.refuse("transit/keys/es") },
			want: map[string][]int{"es": {1, 2}, "hs": {1, 2}}, latest: map[string]int{"es": 3, "hs": 3},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addRing(t, "hs", "HS256", "hmac")
			f.Vault.Rotate("es")
			f.Vault.Rotate("hs")
			kids := f.kids(t) // the listing also notes the kids of hs in Redis
			f.Vault.Deactivate("hs", 2)

			c.fail(f)
			_, stderr := f.keys(t, clitest.ExitFailed, append([]string{"revoke", "--yes"}, c.args...), "run it again")
			f.Redis.SetError("")
			f.Vault.Fail(nil)

			commands, stdout := runPrintedCommands(t, stderr)
			for ring, versions := range c.want {
				for _, version := range versions {
					kid := kids[ring][version]
					if f.Redis.HGet("signet:revoked", kid) == "" {
						t.Errorf("ring %s: the kid of version %d is not on the revoked list after%s", ring, version, commands)
					}
					clitest.WantTexts(t, stdout, "      - "+kid+"\n")
				}
			}
			for ring, want := range c.latest {
				if latest := len(f.kids(t)[ring]); latest != want {
					t.Errorf("ring %s has had %d versions, want %d", ring, latest, want)
				}
			}
		})
	}
}

// TestKeysRevokeRepeatedForASite revokes all versions at two sites while the Redis of the second does not
// answer. The first run deletes the versions in Vault, and the later ones, by version and by kid, find nothing left there.
// The commands that each of them prints must put the kid on the list of the second site.
//
// Somebody has written a text among the kids in the first site's Redis, which ends a shell command. It must not be in
// the printed commands.
func TestKeysRevokeRepeatedForASite(t *testing.T) {
	const forged = "x; reboot"
	f := newKeysFixture(t) // its Redis is that of the second site
	kid := f.kids(t)["es"][1]
	text, err := os.ReadFile(f.Config)
	if err != nil {
		t.Fatal(err)
	}
	firstRedis := miniredis.RunT(t)
	firstRedis.HSet("signet:revoked", forged, "{}")
	first := filetest.New(t, "first.yaml", strings.ReplaceAll(string(text), f.Redis.Addr(), firstRedis.Addr()))

	f.Redis.SetError("LOADING Redis is loading the dataset in memory")
	var printed []string
	for _, which := range [][]string{{"--all"}, {"--ring", "es", "--all", "--version", "1"}, {"--kid", kid}} {
		args := append([]string{"revoke", "--yes", "--config", first}, which...)
		_, stderr := f.keys(t, clitest.ExitFailed, args)
		printed = append(printed, stderr)
	}
	f.Redis.SetError("")
	for _, stderr := range printed {
		f.Redis.Del("signet:revoked")
		commands, _ := runPrintedCommands(t, stderr)
		if f.Redis.HGet("signet:revoked", kid) == "" || strings.Contains(commands, forged) {
			t.Errorf("the kid is not on the second site's list, or the text is in a command:%s", commands)
		}
	}
}

// TestKeysRevokeAtAnotherVault revokes the kid that signs while VAULT_ADDR, left over from other work, names another
// Vault. The kid goes on the configuration's revoked list, and without a new version the ring gives no tokens. So the
// command must fail, and print the one for the configuration's Vault.
func TestKeysRevokeAtAnotherVault(t *testing.T) {
	f := newKeysFixture(t)
	signing := f.kids(t)["es"][1]
	other, address := clitest.FakeTransit(t)
	other.CreateKey("es", "ecdsa-p256")
	t.Setenv("VAULT_ADDR", address)

	f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--kid", signing}, "the Vault at "+address, "VAULT_ADDR= signet keys revoke --config "+f.Config+" --kid "+signing+" --yes")
	f.keys(t, clitest.ExitOK, []string{"revoke", "--yes", "--kid", f.kids(t)["es"][1]}) // the other Vault has this one
	t.Setenv("VAULT_ADDR", "")
	f.keys(t, clitest.ExitOK, []string{"revoke", "--yes", "--kid", signing}, "Version 2 signs now")
}

// TestKeysRevokeForgedKID has a text in Redis in place of a kid, which ends a shell command and begins
// another. People paste what a failed revocation prints, so the text must not be there.
func TestKeysRevokeForgedKID(t *testing.T) {
	const forged = "x; reboot"
	f := newKeysFixture(t)
	f.addRing(t, "hs", "HS256", "hmac")
	f.Vault.Rotate("hs")
	f.Vault.Deactivate("hs", 2) // Vault does not compute the kid of version 1 any more
	f.Redis.HSet("signet:kids:hs", "1", forged)
	f.refuse("transit/keys/hs/trim")
	stdout, stderr := f.keys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--ring", "hs", "--version", "1"})
	_, commands, _ := strings.Cut(stderr, "run it again")
	clitest.WantTexts(t, commands, "--ring hs --version 1")
	if strings.Contains(stdout+stderr, forged) {
		t.Errorf("the text is printed:\n%s%s", stdout, stderr)
	}
}

// TestKeysDenied uses a Vault token without rights. The error must name the policy that the token
// needs.
func TestKeysDenied(t *testing.T) {
	f := newKeysFixture(t)
	f.Vault.Fail(func(string, string) error {
		return &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"1 error occurred:\n\t* permission denied\n\n"}}
	})
	f.keys(t, clitest.ExitFailed, []string{"list"}, "permission denied", "deploy/vault/key-operator.hcl")
}

// TestAgeText writes the age of versions that exceed different limits. The text must have the mark
// of that limit.
func TestAgeText(t *testing.T) {
	const day = 24 * time.Hour
	for over, want := range map[lifecycle.AgeLimit]string{
		lifecycle.NoLimit:             "2d of 1d",
		lifecycle.RotationPeriodLimit: "2d of 1d !",
		lifecycle.CryptoperiodLimit:   "2d of 1d !!",
	} {
		v := keyadmin.VersionListing{Age: new(keyadmin.Seconds(2 * day)), ExceededLimit: over}
		if got := formatAge(&v, keyadmin.Seconds(day)); got != want {
			t.Errorf("%q: %s, want %s", over, got, want)
		}
	}
}
