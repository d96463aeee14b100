package cause

import "testing"

func TestOnlyBadSignatureIsReportedAsInvalid(t *testing.T) {
	t.Parallel()
	for kind, want := range map[Kind]Signature{BadSignature: "invalid", Expired: "not_checked"} {
		if got := UnverifiedToken(kind).Signature; got != want {
			t.Errorf("%s: got signature %s, want %s", kind, got, want)
		}
	}
}
