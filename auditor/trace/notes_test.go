package trace_test

import (
	"crypto"
	"fmt"
	"slices"
	"strings"
	"testing"

	"signet/testutil/expect"
)

func TestEachSignatureHasItsOwnNote(t *testing.T) {
	f := newFixture(t, true)
	token := newToken("ES256", "jti-1", "")
	batch := batchWith(vaultInput(t, token, crypto.SHA256), "jti-1")
	batch.Items = slices.Repeat(batch.Items, 2)
	batch.ResponseLost = true
	f.sign(noon, batch)

	r := f.mustRun(token)

	expect.Equal(t, "signatures", len(r.Signatures), 2)
	expect.Equal(t, "notes on a lost response", strings.Count(fmt.Sprint(r.Notes), "has no response"), 2)
}
