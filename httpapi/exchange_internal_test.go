package httpapi

import (
	"errors"
	"io"
	"testing"
)

func TestInternalErrorIsNotBlamedOnToken(t *testing.T) {
	t.Parallel()
	if err := new(Server).explainForeignToken("token", io.EOF); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the original error", err)
	}
}
