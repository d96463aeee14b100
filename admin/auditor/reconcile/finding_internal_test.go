package reconcile

import (
	"strings"
	"testing"

	"signet/admin/auditor/vaultlog"
)

func TestMisuseWithoutResponseIsUnconfirmed(t *testing.T) {
	t.Parallel()
	for _, responded := range []bool{false, true} {
		f := newFinding(UndeclaredSignature, &vaultlog.Entry{HasResponse: responded}, "signed")
		if strings.Contains(f.Description, "unconfirmed") == responded {
			t.Errorf("with a response: %t: got description %q", responded, f.Description)
		}
	}
}
