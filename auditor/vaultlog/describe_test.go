package vaultlog_test

import (
	"regexp"
	"testing"

	"signet/auditor/vaultlog"
	"signet/auditor/vaultlog/vaultlogtest"
)

func TestDescribe(t *testing.T) {
	operator := []string{"default", "signet-key-operator"}
	const ids = `entity \S{8}, accessor [0-9a-f]{8}`
	seen := map[string]bool{}
	for _, c := range []struct {
		identity vaultlogtest.Identity
		want     string
	}{
		{vaultlogtest.Identity{Host: "app1"}, `signet-issuer \(SecretID for app1\)`},
		{vaultlogtest.Identity{DisplayName: "token", Accessor: "a", Policies: operator}, `a manually created Vault token \(` + ids + `, policies default and signet-key-operator\)`},
		{vaultlogtest.Identity{DisplayName: "token", Accessor: "b", Policies: operator}, `a manually created Vault token \(` + ids + `, policies default and signet-key-operator\)`},
		{vaultlogtest.Identity{DisplayName: "token-ada", Policies: []string{"root"}}, `a root token \(` + ids + `, display name "token-ada"\)`},
		{vaultlogtest.Identity{DisplayName: "oidc-ada", Role: "admins", Policies: operator}, `admins \(entity \S{8}, display name "oidc-ada"\)`},
	} {
		all, _ := scanText(t, singleRequestLog(t, vaultlogtest.Config{}, vaultlogtest.Request{Path: "transit/sign/k", Requester: c.identity}), vaultlog.Filter{})
		if len(all) != 1 {
			t.Fatalf("%+v: got %d entries, want 1", c.identity, len(all))
		}
		got := all[0].Describe()
		if !regexp.MustCompile("^"+c.want+"$").MatchString(got) || seen[got] {
			t.Errorf("got %s, want a new description that matches %s", got, c.want)
		}
		seen[got] = true
	}
}
