package ledger

import (
	"testing"

	"signet/testutil"
	"signet/testutil/expect"
)

// Results outlast releases, so no member may be lost when one is read and saved.
func TestStoredResultKeepsItsMembers(t *testing.T) {
	t.Parallel()
	const text = `{"v":1,"from":"2026-03-01T00:00:00Z","state":"open","signatures":2,` +
		`"findings":[{"kind":"undeclared_signature","id":"a","description":"signed","vault_token":"token","signer":"other"}],` +
		`"logs_begin":"2026-03-01T10:00:00Z","shown":{"undeclared_signature":{"ids":["a"]}},` +
		`"files":["vault.20260301 1772409600"],"adopted":true,"tokens":1,` +
		`"bound":{"b":["","not_judged"]},"accepted_kinds":{"c":["broken_anchor"]}}` + "\n"
	dir := t.TempDir()
	path := testutil.WriteIn(t, dir, "2026-03-01.json", text)

	f, err := read(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := loadHistory(dir, f.Day).save(dir); err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "saved result", string(testutil.ReadFile(t, path)), text)
}
