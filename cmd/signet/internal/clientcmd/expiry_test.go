package clientcmd

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

var expiryNow = time.Date(2027, 1, 10, 12, 0, 0, 5, time.FixedZone("", 3600))

func TestParseExpiry(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"90d": "2027-04-10T11:00:00Z", "12h": "2027-01-10T23:00:00Z", "1d30m": "2027-01-11T11:30:00Z", "0h30m": "2027-01-10T11:30:00Z", "5s": "2027-01-10T11:00:05Z",
		"2027-03-31": "2027-03-31", "2027-03-31T12:00:00+02:00": "2027-03-31T10:00:00Z",
		"0d": "future", "0": "future", "-1h": "future", "2027-01-10": "future",
		"3m": "months",
		"":   "such as 90d", "90": "such as 90d", "-1d": "future", "1.5d": "such as 90d", "1y": "such as 90d", "9999999d": "such as 90d",
		"31.03.2027": "such as 90d", "2027-03-31T12:00:00": "ambiguous", "2027-03-31 12:00 CET": "ambiguous",
		"2027-03-31 12:00 UTC": "2027-03-31T12:00:00Z",
	} {
		got, err := parseExpiry(text, expiryNow)
		if err == nil && clients.FormatExpiry(got) != want || err != nil && (want[0] == '2' || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %v, %v, want %s", text, got, err, want)
		}
	}
}

// An accepted expiry must be in the future, and survive being written to a clients file.
func FuzzParseExpiry(f *testing.F) {
	for _, text := range []string{"90d", "65535d", "1h1ns", "9999-12-31T23:59:59.9-01:00", "2027-03-31 12:00 UTC"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseExpiry(text, expiryNow)
		if err != nil {
			return
		}
		if !got.After(expiryNow) {
			t.Errorf("%q: got %v, want a time after %v", text, got, expiryNow)
		}
		if read, err := clients.ParseExpiry(clients.FormatExpiry(got)); err != nil || !read.Equal(got) {
			t.Errorf("%q: got %v, which is read as %v, %v", text, got, read, err)
		}
	})
}

func TestRotationWithExpiry(t *testing.T) {
	t.Parallel()
	expired := clients.Hash("expired")
	f := newClientsFixture(t, map[string]string{
		"bank.yaml": "clients: []\n",
		"shop.yaml": "clients:\n  - id: orders\n    secrets: [{hash: " + expired + ", expires: 2020-01-01}, " + ordersHash + "]\n",
	})
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "ls"), "EXPIRES", "2020-01-01 00:00:00 (expired)")

	clitest.WantContains(t, f.run(t, clitest.ExitOK, "secret orders --expire-old 2100-01-01 --expires 2200-01-01"),
		"It expires at 2200-01-01 00:00:00 UTC", "Added its hash to "+f.file("shop.yaml"), "Deleted the expired secret "+clients.SecretName(expired),
		"The old secret "+clients.SecretName(ordersHash)+" expires at 2100-01-01")
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "list -o json"), `"expires_at": "2100-01-01T00:00:00Z"`)

	stdout, stderr := signet.Run(t, clitest.ExitOK, "client", "secret", "orders", "--file", f.file("shop.yaml"), "--expire-old", "2150-01-01", "-o", "json")
	clitest.WantContains(t, stderr, "the new one never expires")
	var result secretOutput
	if err := json.Unmarshal([]byte(stdout), &result); err != nil {
		t.Fatalf("parsing output: %v\n%s", err, stdout)
	}
	if len(result.Old) != 2 {
		t.Fatalf("got %d old secrets, want 2: %+v", len(result.Old), result.Old)
	}
	expect.Equal(t, "year of the first expiry", result.Old[0].Expires.Year(), 2100)
	expect.Equal(t, "year of the second expiry", result.Old[1].Expires.Year(), 2150)
	// Undoing the removal must not make the old secrets permanent.
	clitest.WantContains(t, f.run(t, clitest.ExitOK, "secret orders --drop-old"), `secrets: [{hash: "`+ordersHash+`", expires: "2100-01-01"}, `)
	wantAbsent(t, f.run(t, clitest.ExitOK, "list"), "EXPIRES")

	f.run(t, clitest.ExitOK, "add pay --audience api --file DIR/bank.yaml --expires 2100-01-01")
	clitest.WantContains(t, f.read(t, "bank.yaml"), `expires: "2100-01-01"}]`)
	clitest.WantContains(t, runClient(t, clitest.ExitOK, "new", "--id", "x", "--expires", "90d"), "It expires at ", "secrets: [{hash: ")
}

func TestSecretWithExpiryFails(t *testing.T) {
	t.Parallel()
	shop := "clients: [{id: twice}, {id: orders, secrets: [" + ordersHash + ", {hash: '" + clients.Hash("new") + "', expires: 2020-01-01}]}]"
	f := newClientsFixture(t, map[string]string{"shop.yaml": shop, "bank.yaml": "clients: [{id: twice}]"})
	for line, c := range map[string]struct {
		code int
		want string
	}{
		"orders --drop-old":                 {clitest.ExitFailed, "would keep only its newest secret, which expired"},
		"orders --drop-old --expires 1d":    {clitest.ExitUsage, "cannot be combined"},
		"orders --drop-old --expire-old 1d": {clitest.ExitUsage, "cannot be combined"},
		"orders --expires=x":                {clitest.ExitUsage, "such as 90d"},
		"orders --expire-old 0d":            {clitest.ExitUsage, "in the future"},
		"orders --id orders":                {clitest.ExitUsage, "not both"},
		"twice":                             {clitest.ExitUsage, "choose one with --file"},
		"absent":                            {clitest.ExitFailed, `has no client "absent"`},
	} {
		clitest.WantContains(t, f.run(t, c.code, "secret "+line), c.want)
	}
	if got := f.read(t, "shop.yaml"); got != shop {
		t.Errorf("the file changed: %s", got)
	}
}

func TestDropOldWarnsIfKeptSecretExpiresSooner(t *testing.T) {
	t.Parallel()
	const never, early, late = "", ", expires: 2100-01-01", ", expires: 2200-01-01"

	for name, c := range map[string]struct {
		old, kept string
		warns     bool
	}{
		"neither expires":      {never, never, false},
		"only the old expires": {early, never, false},
		"the old is first":     {early, late, false},
		"both at once":         {early, early, false},
		"the kept is first":    {late, early, true},
		"only the kept":        {never, early, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newClientsFixture(t, map[string]string{
				"shop.yaml": "clients: [{id: orders, secrets: [{hash: " + ordersHash + c.old + "}, {hash: " + clients.Hash("new") + c.kept + "}]}]",
			})
			for _, line := range []string{"secret orders --drop-old --dry-run", "secret orders --drop-old"} {
				if out := f.run(t, clitest.ExitOK, line); c.warns {
					clitest.WantContains(t, out, "warning: the remaining secret "+clients.PlaintextSecretName("new")+" expires at 2100-01-01", "sooner than the old secret "+clients.SecretName(ordersHash))
				} else {
					wantAbsent(t, out, "remaining secret")
				}
			}
		})
	}
}

func TestExpiredSecretIsNotInUse(t *testing.T) {
	t.Parallel()
	old := listedCredential{Credential: clients.Credential{Expires: expiryNow}, LastUsedAt: expiryNow.Add(-time.Hour)}
	if secrets := []listedCredential{old, {}}; oldInUse(secrets, expiryNow) || !oldInUse(secrets, expiryNow.Add(-time.Second)) {
		t.Error("want a recently used secret to be in use until it expires")
	}
}

// Scripts that read the entry may not parse days.
func TestDaysAreWrittenAsHours(t *testing.T) {
	t.Parallel()
	clitest.WantContains(t, runClient(t, clitest.ExitOK, "new", "--id", "x", "--ttl", "1d", "--absolute", "30d"), "ttl: 24h", "absolute: 720h")
}
