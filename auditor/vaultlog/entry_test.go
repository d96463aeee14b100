package vaultlog_test

import (
	"fmt"
	"testing"

	"signet/auditor/vaultlog"
	"signet/testutil/expect"
)

func TestMayBeReplica(t *testing.T) {
	const line = `{"time":"2026-03-01T12:00:00Z","type":"request",` +
		`"auth":{"display_name":%q,"policies":[%q],"metadata":{%s}},` +
		`"request":{"id":"1","operation":"update","path":"transit/sign/k"}}` + "\n"
	for _, c := range []struct {
		name, displayName, policy, metadata string
		want                                bool
	}{
		{"any role", "approle", "signing", `"role_name":"other"`, true},
		{"initial root token", "root", "root", "", false},
		{"later root token", "token", "root", "", false},
		{"manual token", "token", "admin", "", false},
		{"manual token for a replica", "token", "signet-issuer", "", true},
		{"user", "ldap-admin", "admin", `"username":"admin"`, false},
		{"user for Vault Agent", "ldap-svc", "signet-issuer", `"username":"svc"`, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			all, _ := scanText(t, fmt.Appendf(nil, line, c.displayName, c.policy, c.metadata), vaultlog.Filter{})
			if len(all) != 1 {
				t.Fatalf("got %d entries, want 1", len(all))
			}

			expect.Equal(t, "MayBeReplica", all[0].MayBeReplica(), c.want)
		})
	}
}
