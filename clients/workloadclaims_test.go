package clients_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"signet/clients"
	"signet/internal/strictjson"
	"signet/testutil"
	"signet/testutil/pemtest"
)

const workloadSettings = "grants: [client_credentials], assertions: [{issuer: ci, subject: job}], "

func workloadFile(settings string) string {
	return `issuers: [{name: ci, issuer: "https://ci"}, {name: cluster, issuer: "https://cluster"}]
clients: [{id: x, audiences: [api], ` + settings + "}]\n"
}

func TestWorkloadClaimsSetting(t *testing.T) {
	t.Parallel()
	const (
		copies          = "workload_claims: {sub: workspace}"
		valid           = workloadSettings + copies
		otherCredential = "a caller with a secret, key or certificate"
	)
	ca := testutil.TempFile(t, "ca.pem", pemtest.NewCA(t).PEM())
	withRule := func(rule string) string { return strings.Replace(valid, "job}", "job}, "+rule, 1) }

	for name, c := range map[string]struct{ settings, wantErr string }{
		"beside other names":   {valid + ", claims: [a], own_claims: {b: c}", ""},
		"second rule":          {withRule("{issuer: ci, subject: other}"), ""},
		"second issuer":        {withRule("{issuer: cluster, subject: job}"), "several issuers"},
		"no rule":              {"grants: [client_credentials], " + copies, "set `assertions`"},
		"no grant":             {"assertions: [{issuer: ci, subject: job}], " + copies, "add client_credentials"},
		"secret":               {valid + fmt.Sprintf(", secrets: [%q]", clients.Hash("a")), otherCredential},
		"key":                  {valid + `, keys: {url: "https://keys"}`, otherCredential},
		"certificate":          {valid + fmt.Sprintf(`, certificates: [{ca_cert: %q, uri: "spiffe://a/b"}]`, ca), otherCredential},
		"registered name":      {workloadSettings + "workload_claims: {repository: sub}", `"sub" is a registered claim`},
		"introspection's name": {workloadSettings + "workload_claims: {a: {b: Active}}", "reserved name"},
		"no name":              {workloadSettings + "workload_claims: {repository: }", "not a valid claim name"},
		"list":                 {workloadSettings + "workload_claims: [repository]", "expected a mapping"},
		"also in claims":       {valid + ", claims: [workspace]", "second source"},
		"also in own_claims":   {valid + ", own_claims: {workspace: a}", "second source"},
		"differs in case":      {valid + ", claims: [Work\u017fpace]", "second source"},
		"two claims, one name": {workloadSettings + "workload_claims: {a: c, b: c}", "second source"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := open(t, workloadFile(c.settings))
			if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("got error %v, want %q", err, c.wantErr)
			}
		})
	}
}

func TestCopyClaims(t *testing.T) {
	t.Parallel()
	nested := func(value string) string { return `{"sub":"job","other":"x","k8s.io":{"ns":` + value + "}}" }
	largest := strings.Repeat("x", 2048-len(`w"job"n""`))

	for name, c := range map[string]struct{ ownClaims, token, want string }{
		"strings":        {token: nested(`"shop"`), want: `{"n":"shop","w":"job"}`},
		"escapes":        {token: nested(`"\u00e9\",\"a"`), want: `{"n":"\u00e9\",\"a","w":"job"}`},
		"at the top":     {token: `{"sub":"job","ns":"a","k8s.io.ns":"b"}`, want: `claim "k8s.io > ns" is missing`},
		"in an array":    {token: `{"sub":"job","k8s.io":[{"ns":"a"}]}`, want: `claim "k8s.io > ns" is missing`},
		"empty":          {token: nested(`""`), want: `claim "k8s.io > ns" is empty`},
		"null":           {token: nested(`null`), want: `claim "k8s.io > ns" is not a string`},
		"number":         {token: nested(`5`), want: `claim "k8s.io > ns" is not a string`},
		"array":          {token: nested(`["shop"]`), want: `claim "k8s.io > ns" is not a string`},
		"object":         {token: nested(`{"a":"b"}`), want: `claim "k8s.io > ns" is not a string`},
		"at the limit":   {token: nested(`"` + largest + `"`), want: `{"n":"` + largest + `","w":"job"}`},
		"over the limit": {token: nested(`"x` + largest + `"`), want: "got 2049 bytes, want at most 2048"},
		"large own_claims": {
			ownClaims: "a: " + strings.Repeat("x", 8177),
			token:     nested(`"shop"`),
			want:      "got 8193 bytes together with own_claims, want at most 8192",
		},
	} {
		t.Run(name, func(t *testing.T) {
			settings := workloadSettings + `workload_claims: {sub: w, k8s.io: {ns: "n"}}, own_claims: {` + c.ownClaims + "}"
			client, _ := mustOpen(t, workloadFile(settings)).Lookup("x")
			token, err := strictjson.Split([]byte(c.token))
			if err != nil {
				t.Fatal(err)
			}
			copied, err := client.CopyClaims(token)

			got, _ := json.Marshal(copied)
			if err != nil {
				got = []byte(err.Error())
			}
			if string(got) != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
