package httpapi

import (
	"strings"
	"testing"
)

func TestNullDoesNotHideDuplicateBatch(t *testing.T) {
	t.Parallel()
	_, err := parseBatch([]byte(`{"tokens":null,"tokens":[{}]}`))
	if err == nil || !strings.Contains(err.Error(), "more than once") {
		t.Errorf("got %v, want an error about the duplicate member", err)
	}
}
