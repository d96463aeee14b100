package keychange

import (
	"testing"

	"signet/vaultkeys/transit"
)

func TestRoutineSettingWithoutPriorStateSetsNoMinimum(t *testing.T) {
	t.Parallel()
	for parameter, want := range map[string]Kind{deletionAllowed: Unchanged, minDecryptionVersion: MinimumsSet} {
		r := Request{Set: []string{parameter}, State: &transit.KeyData{}}
		if got, _ := r.settingsChange(nil); got != want {
			t.Errorf("%s: got %v, want %v", parameter, got, want)
		}
	}
}
