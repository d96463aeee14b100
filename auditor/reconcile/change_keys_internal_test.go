package reconcile

import (
	"testing"

	"signet/auditor/keychange"
)

func TestDescribeChange(t *testing.T) {
	t.Parallel()
	for change, want := range map[keychange.Kind]string{
		keychange.Created:             "created the key es",
		keychange.Rotated:             "rotated the key es",
		keychange.Trimmed:             "trimmed the key es",
		keychange.MinEncryptionRaised: "raised min_encryption_version of the key es",
		keychange.MinDecryptionRaised: "raised min_decryption_version of the key es",
		keychange.BothMinimumsRaised:  "raised both minimum versions of the key es",
	} {
		if got := describeChange(change, "es"); got != want {
			t.Errorf("%s: got %q, want %q", change, got, want)
		}
	}
}
