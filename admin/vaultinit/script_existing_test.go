package vaultinit_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

// storingCLI is a fake CLI that keeps each of Vault's paths in a file, with a line for each field.
// It prints its writes, and fails the commands that match the pattern in $DENY.
const storingCLI = `vault() (
  case "$*" in $DENY) echo "permission denied" >&2; exit 2 ;; esac
  verb=$1 field=; shift
  [ "$verb" != policy ] || { verb=policy-$1; shift; }
  while case $1 in -field=*) field=${1#*=} ;; -*) ;; *) false ;; esac; do shift; done
  path=$1 file=$(echo "$1" | tr / _); shift
  case $verb,$path in
    policy-write,*) echo "wrote $path"; cp "$1" "policy_$path" ;;
    policy-read,*) cat "policy_$path" 2> /dev/null || { echo "No policy named: $path" >&2; exit 2; } ;;
    read,sys/policy) echo "[default" $(ls | sed -n 's/^policy_//p')"]" ;;
    read,sys/mounts | read,sys/auth) [ -e "${file}_${field%/}" ] ;;
    read,*/role-id) ;;
    write,*/lookup) echo "map[$(tail -1 "${file%-accessor_lookup}" | sed 's/^metadata=//' | tr =, ': ')]" ;;
    write,*) echo "wrote $path"; printf '%s\n' "$@" >> "$file" ;;
    *) [ -e "$file" ] || { echo "No value found at $path" >&2; exit 2; }
       [ "$verb" != list ] || printf 'Keys\n----\naccessor\n'
       [ -z "$field" ] || sed -n "s/^$field=//p" "$file" | tail -1 |
         case $field in bound_service_* | allowed_*) sed 's/.*/[&]/' ;; *) grep . ;; esac ;;
  esac
)
exec 2>&1
`

// A ticketVault is the directory in which storingCLI and the scripts keep their files.
type ticketVault string

type option = func(*vaultinit.Config)

// run runs a ticket for the ring "web" and two AppRoles, unless the options say otherwise.
func (v ticketVault) run(t *testing.T, deny string, options ...option) (out string, failed bool) {
	t.Helper()
	return runDenied(t, string(v), deny, storingCLI+ticket(t, options...), "sh")
}

func ticket(t *testing.T, options ...option) string {
	t.Helper()
	return mustRun(t, newFakeVault(), func(c *vaultinit.Config) {
		c.Conn, c.Host, c.IssuerURL = nil, "App1", firstIssuer
		c.Keeper = vaultspec.Login{Method: vaultspec.AppRole}
		rings("web")(c)
		for _, set := range options {
			set(c)
		}
	})
}

// set appends fields to the entry at path, where they replace earlier values.
func (v ticketVault) set(t *testing.T, path string, fields ...string) {
	t.Helper()
	testutil.WriteIn(t, string(v), strings.ReplaceAll(path, "/", "_"), v.get(path)+strings.Join(fields, "\n")+"\n")
}

func (v ticketVault) get(path string) string {
	text, _ := os.ReadFile(filepath.Join(string(v), strings.ReplaceAll(path, "/", "_"))) // may not exist
	return string(text)
}

// markAsRun leaves what shows that a deployment has run: the log's head or, for release 0.21.0, a
// policy without the log's rules.
func (v ticketVault) markAsRun(t *testing.T, beforeLog bool) {
	t.Helper()
	if !beforeLog {
		v.set(t, logHead)
		return
	}
	testutil.WriteIn(t, string(v), "policy_signet-issuer", withoutLogRules(v.get("policy/signet-issuer")))
}

func rings(names ...string) option {
	return func(c *vaultinit.Config) {
		c.Rings = nil
		for _, name := range names {
			c.Rings = append(c.Rings, vaultkeys.RingConfig{Name: name, Algorithm: signer.ES256})
		}
	}
}

func fresh(c *vaultinit.Config)       { c.Fresh = true }
func otherIssuer(c *vaultinit.Config) { c.IssuerURL = secondIssuer }

func boundTo(account string) option {
	return func(c *vaultinit.Config) {
		c.Issuer, c.Keeper = vaultspec.Login{Method: vaultspec.Kubernetes, Bound: account}, vaultspec.Login{}
	}
}

const (
	keeperRole = "auth/approle/role/signet-keeper"
)

func newSecretIDs(out string) int { return strings.Count(out, "/secret-id\n") }

// Vault rejects a second request for a mount, and the Vault team would see that error. The tuning
// of an AppRole mount that other teams share must be skipped too.
func TestTicketEnablesOnlyMissingMounts(t *testing.T) {
	t.Parallel()
	all := []string{"sys/mounts/transit", "sys/mounts/signet-revocations", "sys/auth/approle", lockoutPath}
	for name, c := range map[string]struct {
		existing, want []string
		deny           string
	}{
		"empty Vault":           {want: all},
		"later ticket":          {existing: all[:3]},
		"before the log":        {existing: []string{all[0], all[2]}, want: all[1:2]},
		"mounts are unreadable": {deny: "read -field=*/ sys/*", want: all},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			for _, path := range c.existing {
				v.set(t, path)
			}

			out, failed := v.run(t, c.deny)

			expect.Equal(t, "failed", failed, false)
			expect.Equal(t, "writes", regexp.MustCompile(`sys/\S+`).FindAllString(out, -1), c.want)
		})
	}
}

func TestTicketDoesNotTakeOver(t *testing.T) {
	t.Parallel()
	const inUse, newCredentials = "already exists", "-wrap-ttl=72h"
	for name, c := range map[string]struct {
		first, second []option
		started       bool
		deny, want    string
	}{
		"another issuer":             {second: []option{fresh, otherIssuer}, want: inUse},
		"another host":               {second: []option{fresh, func(c *vaultinit.Config) { c.Host = "app2" }}, want: newCredentials},
		"another auth method":        {first: []option{boundTo("prod/signet")}, started: true, second: []option{fresh}, want: inUse},
		"another policy":             {first: []option{boundTo("prod/signet"), rings("web", "api")}, second: []option{fresh}, want: inUse},
		"SecretIDs cannot be listed": {second: []option{fresh, otherIssuer}, deny: "list *", want: "permission denied"},
		"omitted ring":               {first: []option{rings("web", "api")}, want: "transit/keys/api"},
		"another workload":           {first: []option{boundTo("prod/signet")}, second: []option{boundTo("staging/signet")}, want: "REBIND=true"},
		"another deployment's key":   {second: []option{func(c *vaultinit.Config) { c.Name = "shop" }}, want: "signet-issuer"},
		"issuers that are too long": {
			first:  []option{func(c *vaultinit.Config) { c.IssuerURL += strings.Repeat("/a", 40) }},
			second: []option{fresh, func(c *vaultinit.Config) { c.IssuerURL += strings.Repeat("/b", 40) }},
			want:   inUse,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			v.run(t, "", c.first...)
			if err := os.Remove(filepath.Join(string(v), "signet-issuer.hcl")); err != nil {
				t.Fatal(err)
			}
			if c.started {
				v.set(t, logHead)
			}

			out, failed := v.run(t, c.deny, c.second...)

			expect.Equal(t, "failed", failed, true)
			expect.Equal(t, "writes", strings.Contains(out, "wrote "), false)
			expect.Equal(t, "says "+c.want, strings.Contains(out, c.want), true)
			expect.Equal(t, "leaves a policy for Terraform", v.get("signet-issuer.hcl")+v.get("shop-issuer.hcl") != "", c.deny != "")
		})
	}
}

func TestTicketCompletesWhenRepeated(t *testing.T) {
	t.Parallel()
	for _, deny := range []string{"", "policy write signet-keeper *", "write " + keeperRole + " *", "write * " + issuerRole + "/secret-id *", "write * " + keeperRole + "/secret-id *"} {
		t.Run(deny, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			lowercase := func(c *vaultinit.Config) { c.Host = "app1" } // as Vault stores it
			first, failed := v.run(t, deny, fresh, lowercase)
			expect.Equal(t, "the first run failed", failed, deny != "")

			second, failed := v.run(t, "", fresh)

			expect.Equal(t, "the second run failed", failed, false)
			expect.Equal(t, "SecretIDs", newSecretIDs(first+second), 2)
		})
	}
}

func TestLaterTicketCreatesNoSecretID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ revoked, beforeLog bool }{
		"with SecretIDs":               {},
		"after a revocation":           {revoked: true},
		"after a revocation in 0.21.0": {revoked: true, beforeLog: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			v.run(t, "")
			if c.revoked {
				v.markAsRun(t, c.beforeLog)
				if err := os.Remove(filepath.Join(string(v), "auth_approle_role_signet-keeper_secret-id")); err != nil {
					t.Fatal(err)
				}
			}

			out, failed := v.run(t, "", rings("web", "api"))
			again, _ := v.run(t, "", rings("web", "api")) // no upgraded replica has written the log's head

			expect.Equal(t, "failed", failed, false)
			expect.Equal(t, "creates the key", strings.Contains(out, "wrote transit/keys/api"), true)
			expect.Equal(t, "SecretIDs", newSecretIDs(out), 0)
			expect.Equal(t, "commands for new credentials", strings.Count(out, "-wrap-ttl=72h"), 2)
			expect.Equal(t, "SecretIDs of a second run", newSecretIDs(again), 0)
		})
	}
}

func TestLaterTicketKeepsShorterLifetimes(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]string{
		"token_ttl=3600":                                      "",
		"token_ttl=300 token_max_ttl=600":                     "",
		"token_ttl=300 token_max_ttl=600 token_policies=root": "token_ttl=300 token_max_ttl=600",
		"token_ttl=0 token_max_ttl=600":                       "token_ttl=600 token_max_ttl=600",
		"token_ttl=300 token_max_ttl=0":                       "token_ttl=300 token_max_ttl=86400",
		"token_ttl=90000 token_max_ttl=90000":                 "token_ttl=86400 token_max_ttl=86400",
	} {
		t.Run(stored, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			v.run(t, "")
			v.set(t, issuerRole, strings.Fields(stored)...)
			before := v.get(issuerRole)

			_, failed := v.run(t, "")

			written := strings.TrimPrefix(v.get(issuerRole), before)
			expect.Equal(t, "failed", failed, false)
			expect.Equal(t, "writes the role", written != "", want != "")
			for field := range strings.FieldsSeq(want) {
				expect.Equal(t, "writes "+field, strings.Contains(written, field+"\n"), true)
			}
		})
	}
}

func TestTicketRebindsOnRequest(t *testing.T) {
	t.Parallel()
	const role = "auth/kubernetes/role/signet-issuer"
	v := ticketVault(t.TempDir())
	v.run(t, "", boundTo("old/signet"))
	v.set(t, role, "token_ttl=300", "token_max_ttl=600")
	before := v.get(role)
	if _, failed := v.run(t, "", boundTo("old/signet")); failed || v.get(role) != before {
		t.Fatal("a ticket for the same workload failed, or wrote the role")
	}

	_, failed := runDenied(t, string(v), "", "REBIND=true\n"+storingCLI+ticket(t, boundTo("new/signet")), "sh")

	expect.Equal(t, "failed", failed, false)
	for _, field := range []string{"bound_service_account_namespaces=new", "token_ttl=300", "token_max_ttl=600"} {
		expect.Equal(t, "writes "+field, strings.Contains(strings.TrimPrefix(v.get(role), before), field+"\n"), true)
	}
}

func TestLaterTicketExtendsKeyOperatorPolicy(t *testing.T) {
	t.Parallel()
	const policy = "policy/signet-key-operator"
	rule := func(path string) string { return "path \"" + path + "\" {\n  capabilities = [\"deny\"]\n}\n" }
	for name, c := range map[string]struct {
		old, new, setting string
		extended, fails   bool
	}{
		"unedited":        {extended: true},
		"comment":         {old: "# Ring", new: "# Our ring", extended: true},
		"former ring":     {old: "# Ring", new: rule("transit/keys/old") + "# Ring", extended: true},
		"edited rule":     {old: `["update"]`, new: `["deny"]`, fails: true},
		"wildcard denial": {old: "# Ring", new: rule("transit/keys/+/trim") + "# Ring"},
		"expiration":      {setting: "expiration=2030-01-01T00:00:00Z", fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			v.run(t, "")
			before := strings.Replace(v.get(policy), c.old, c.new, 1)
			testutil.WriteIn(t, string(v), "policy_signet-key-operator", before)
			v.set(t, "sys/policies/acl/signet-key-operator", c.setting)

			if c.extended { // the ring must still count as new after a failure
				v.run(t, "policy write signet-keeper *", rings("web", "api"))
			}
			out, failed := v.run(t, "", rings("web", "api"))

			added, kept := strings.CutPrefix(v.get(policy), before)
			expect.Equal(t, "failed", failed, c.fails)
			expect.Equal(t, "extends the issuer's policy", strings.Contains(v.get("policy/signet-issuer"), "keys/api"), true)
			expect.Equal(t, "keeps the policy's text", kept, true)
			expect.Equal(t, "new rules", strings.Count(added, "path "), map[bool]int{true: 4}[c.extended])
			expect.Equal(t, "names the file to apply", strings.Contains(out, "signet-key-operator.hcl"), !c.extended)
			expect.Equal(t, "saves the stored policy for Terraform", v.get("signet-key-operator.hcl") == v.get(policy), c.extended)
		})
	}
}

func TestTicketStopsAtIgnoredNamespace(t *testing.T) {
	t.Parallel()
	for health, want := range map[string]bool{"enterprise=false": true, "enterprise=true": false, "": false} {
		v := ticketVault(t.TempDir())
		v.set(t, "sys/health", health)

		_, failed := v.run(t, "", func(c *vaultinit.Config) { c.Namespace = "org/team" })

		expect.Equal(t, "failed with "+health, failed, want)
	}
}

func TestTicketStopsIfKeysHaveMoved(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ newKeys, beforeLog bool }{{}, {newKeys: true}, {beforeLog: true}} {
		v := ticketVault(t.TempDir())
		v.run(t, "")
		v.markAsRun(t, c.beforeLog)
		for _, key := range []string{"web", "signet-refresh"} {
			if err := os.Remove(filepath.Join(string(v), "transit_keys_"+key)); err != nil {
				t.Fatal(err)
			}
		}

		out, failed := v.run(t, "", func(cfg *vaultinit.Config) { cfg.NewKeys = c.newKeys })

		expect.Equal(t, "failed", failed, !c.newKeys)
		expect.Equal(t, "writes", strings.Contains(out, "wrote "), c.newKeys)
	}
}

func TestTicketRenamesEveryKey(t *testing.T) {
	t.Parallel()
	v := ticketVault(t.TempDir())
	v.run(t, "")
	v.set(t, logHead)

	_, failed := v.run(t, "", rings("web-2"), func(c *vaultinit.Config) { c.MACKey, c.NarrowPolicies = "signet-refresh-2", true })

	expect.Equal(t, "failed", failed, false)
}

func TestTicketKeepsTheCAOfACertRole(t *testing.T) {
	t.Parallel()
	ca := newCA(t)
	client := newCertificate(t, &x509.Certificate{Subject: pkix.Name{CommonName: "app"}}, &ca).text
	for name, c := range map[string]struct {
		names, file string
		refused     bool
	}{
		"without the CA":          {names: "app", file: client, refused: true},
		"with the CA":             {names: "app", file: client + ca.text},
		"role that never had one": {file: client},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := ticketVault(t.TempDir())
			v.set(t, "auth/cert/certs/signet-issuer", "certificate=old", "token_ttl=300", "token_max_ttl=600", "allowed_common_names="+c.names)
			script := ticket(t, func(cfg *vaultinit.Config) {
				cfg.Issuer, cfg.Keeper = vaultspec.Login{Method: vaultspec.Cert, Bound: c.file}, vaultspec.Login{}
			})

			out, failed := runDenied(t, string(v), "", "REBIND=true\n"+storingCLI+script, "sh")

			expect.Equal(t, "failed", failed, c.refused)
			expect.Equal(t, "writes", strings.Contains(out, "wrote "), !c.refused)
			expect.Equal(t, "asks for the CA", strings.Contains(out, "includes the CA"), c.refused)
		})
	}
}
