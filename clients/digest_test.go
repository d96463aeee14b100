package clients_test

import (
	"encoding/json"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

const digestedFile = `issuers:
  - {name: cluster, issuer: "https://cluster.example.com", jwks: {url: "https://cluster.example.com/keys", ca_cert: fetch.pem, token_file: token}}
  - {name: idp, issuer: "https://idp.example.com", jwks: {file: idp.pem}}
clients:
  - {id: secret, secrets: [{hash: "HASH", expires: 2100-01-01}], grants: [client_credentials], audiences: [api]}
  - {id: key, keys: {file: key.pem}, grants: [client_credentials], audiences: [api]}
  - {id: certificate, certificates: [{ca_cert: ca.pem, dns: a.example.com}], grants: [client_credentials], audiences: [api]}
  - {id: workload, assertions: [{issuer: cluster, subject: pod}], grants: [client_credentials], audiences: [api]}
  - {id: portal, users: [{issuer: idp, audience: portal}], grants: [token_exchange], audiences: [api]}
`

func newPublicKey(t *testing.T) string {
	t.Helper()
	return pemtest.Public(t, pemtest.NewCA(t).Chain[0].PublicKey)
}

func newDigestedFiles(t *testing.T) map[string]string {
	t.Helper()
	return map[string]string{
		"clients.yaml": strings.Replace(digestedFile, "HASH", clients.Hash("old"), 1),
		"key.pem":      newPublicKey(t),
		"idp.pem":      newPublicKey(t),
		"ca.pem":       pemtest.NewCA(t).PEM(),
		"fetch.pem":    pemtest.NewCA(t).PEM(),
		"token":        "first",
	}
}

// newDigester loads the files from a new directory, as another host would.
func newDigester(t *testing.T, files map[string]string) (d *clients.Digester, dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		testutil.WriteIn(t, dir, name, text)
	}
	registry, err := clients.Open(clients.Config{Path: filepath.Join(dir, "clients.yaml"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return &clients.Digester{Registry: registry}, dir
}

func changedIDs(before, after map[string]clients.Digest) string {
	all := maps.Clone(before)
	maps.Copy(all, after)
	maps.DeleteFunc(all, func(id string, _ clients.Digest) bool { return before[id] == after[id] })
	return strings.Join(slices.Sorted(maps.Keys(all)), " ")
}

func TestDigestsFollowContents(t *testing.T) {
	t.Parallel()
	files := newDigestedFiles(t)
	edit := func(from, to string) string { return strings.Replace(files["clients.yaml"], from, to, 1) }
	for name, c := range map[string]struct{ file, text, want string }{
		"another host's token": {"token", "second", ""},
		"comment":              {"clients.yaml", "# edited\n" + files["clients.yaml"], ""},
		"key file's layout":    {"key.pem", "\n" + files["key.pem"] + "\n", ""},
		"secret":               {"clients.yaml", edit(clients.Hash("old"), clients.Hash("new")), "secret"},
		"secret's expiry":      {"clients.yaml", edit("2100", "2099"), "secret"},
		"disabled":             {"clients.yaml", edit("id: key,", "id: key, enabled: false,"), "key"},
		"default of aud":       {"clients.yaml", edit("key.pem}", "key.pem, audience: issuer}"), ""},
		"endpoint as aud":      {"clients.yaml", edit("key.pem}", "key.pem, audience: any}"), "key"},
		"rule":                 {"clients.yaml", edit("subject: pod", "subject: job"), "workload"},
		"issuer":               {"clients.yaml", edit("/keys", "/next"), "workload"},
		"renamed":              {"clients.yaml", edit("id: key,", "id: other,"), "key other"},
		"key file":             {"key.pem", newPublicKey(t), "key"},
		"issuer's key file":    {"idp.pem", newPublicKey(t), "portal"},
		"CA file":              {"ca.pem", pemtest.NewCA(t).PEM(), "certificate"},
		"issuer's CA file":     {"fetch.pem", pemtest.NewCA(t).PEM(), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			running, dir := newDigester(t, files)
			before := running.Digests()
			edited := maps.Clone(files)
			edited[c.file] = c.text

			otherHost, _ := newDigester(t, edited)
			expect.Equal(t, "clients that differ on another host", changedIDs(before, otherHost.Digests()), c.want)

			testutil.WriteIn(t, dir, c.file, c.text)
			if err := running.Registry.Reload(); err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "clients that differ after a reload", changedIDs(running.Digests(), otherHost.Digests()), "")
		})
	}
}

func TestDigestMarksMissingFile(t *testing.T) {
	t.Parallel()
	d, dir := newDigester(t, newDigestedFiles(t))
	want := clients.Digest{Settings: d.Digests()["key"].Settings, Files: clients.DigestInvalid}

	if err := os.Remove(filepath.Join(dir, "key.pem")); err != nil {
		t.Fatal(err)
	}
	_ = d.Registry.Reload() // rejects the entry, but keeps it

	expect.Equal(t, "digest", d.Digests()["key"], want)
}

func TestDigestsRevealNoSecret(t *testing.T) {
	t.Parallel()
	digests := func(entry string) map[string]clients.Digest {
		d, _ := newDigester(t, map[string]string{"clients.yaml": "clients:\n  - " + entry + "\n"})
		return d.Digests()
	}

	// The digest of a weak secret must also fit wrong guesses.
	hash := clients.Hash("weak")
	sameName := clients.SecretName(hash) + clients.Hash("other")[len(clients.SecretName(hash)):]
	expect.Equal(t, "digests", digests(`{id: a, secrets: ["`+hash+`"]}`), digests(`{id: a, secrets: ["`+sameName+`"]}`))

	secret, _ := clients.NewSecret()
	text, _ := json.Marshal(digests("{id: " + secret + ", typo: 1}"))
	expect.Equal(t, "digests with a pasted secret", string(text), `{"sgc_...":{"s":"invalid"}}`)
}

// Replicas and commands of different releases compare digests.
func TestDigestIsStable(t *testing.T) {
	t.Parallel()
	d, _ := newDigester(t, newDigestedFiles(t))
	got := map[string]string{}
	for id, digest := range d.Digests() {
		got[id] = digest.Settings
	}

	expect.Equal(t, "settings", got, map[string]string{
		"certificate": "pEGUr0d7wfw9",
		"key":         "UPiUX_FS0p3i",
		"portal":      "YhsmcdemqiD8",
		"secret":      "6wloJJ6ebAku",
		"workload":    "z6U6pfznrnkH",
	})
}

func TestUnchangedDigestsAreFree(t *testing.T) {
	files := newDigestedFiles(t)
	files["clients.yaml"] = strings.Replace(files["clients.yaml"], ", ca_cert: fetch.pem", "", 1)
	d, _ := newDigester(t, files)

	expect.Equal(t, "allocations", testing.AllocsPerRun(10, func() { d.Digests() }), 0)
}
