package reconcile

import (
	"testing"

	"signet/auditor/vaultlog"
	"signet/testutil/expect"
)

// A host whose credentials for one role were misused must lose those for both.
func TestRevokeCommandCoversBothRoles(t *testing.T) {
	var c Config
	c.Filter.Name = "signet"
	for _, role := range []string{"signet-issuer", "signet-keeper"} {
		f := Finding{Kind: UndeclaredSignature, Principal: vaultlog.Principal{Role: role, Host: "app1"}}
		expect.Equal(t, role, c.revokeCommand(&f), "signet vault secret-id revoke --for app1")
	}
}
