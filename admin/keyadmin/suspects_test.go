package keyadmin_test

import (
	"strings"
	"testing"

	"signet/admin/keyadmin"
)

// A replica does not start if keys.former.file has no signing key left.
func TestAdviceForFormerIssuersOnlyKey(t *testing.T) {
	t.Parallel()
	err := keyadmin.RevokeOptions{KIDs: []string{"legacy-2024"}}.Validate()

	const want = "if it is the only signing key there, remove keys.former instead"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}
