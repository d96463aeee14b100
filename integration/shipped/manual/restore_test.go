package manual

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// TestRestoreVaultLocksOutFirst restores a snapshot from before an incident, which makes the
// revoked credentials valid again. It then repeats the incident's actions in the order in
// which "Restore Vault" names them, and tries the credentials after each action. They must
// never reach a key version that was created after the restore.
func TestRestoreVaultLocksOutFirst(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, true)
	lockOut := in.useAppRole(t)
	logOutAllUsers := func() { in.logOutAllUsers(t) }
	in.attacker.act(t)
	snapshot := in.Vault.Snapshot(t)

	lockOut()
	logOutAllUsers()
	in.term.run(t, confirmed(in.page.Section(t, stolenSection).BlockWith(t, "signet keys revoke")))

	in.host.Stop(t) // otherwise its keeper would replace the revoked key
	in.Vault.Restore(t, snapshot, func() bool { return in.Vault.Latest(t, signingKey) == 1 })
	in.attacker.act(t)
	if !in.attacker.signs(t) || !in.attacker.derivesMACSecret(t) {
		t.Fatal("the restore did not bring back the copied credentials")
	}

	for _, action := range inPageOrder(t, doctest.Read(t, "docs/operate/recovery.md").Section(t, "Restore Vault"), []pageAction{
		{"Lock out again", lockOut},
		{"the command that the listing shows", func() { in.finishRevocations(t) }},
		{"log them out again", logOutAllUsers},
	}) {
		action.run()
		in.attacker.act(t)
		if in.Vault.Latest(t, signingKey) > 1 && in.attacker.signs(t) {
			t.Errorf("after %q, the copied credentials sign with the new key", action.phrase)
		}
		if in.Vault.Latest(t, macKey) > 1 && in.attacker.derivesMACSecret(t) {
			t.Errorf("after %q, the copied credentials derive the new refresh token secret", action.phrase)
		}
	}

	for _, key := range []string{signingKey, macKey} {
		if in.Vault.Latest(t, key) == 1 {
			t.Errorf("the procedure did not replace %s", key)
		}
	}
	if in.attacker.actsAsKeeper(t) {
		t.Error("the copied keeper credentials still work")
	}
}

// A pageAction performs what a page describes with phrase.
type pageAction struct {
	phrase string
	run    func()
}

// inPageOrder sorts actions by the position of their phrases in page.
func inPageOrder(t *testing.T, page doctest.Page, actions []pageAction) []pageAction {
	t.Helper()
	for _, action := range actions {
		if n := strings.Count(page.Text, action.phrase); n != 1 {
			t.Fatalf("%s: got %q %d times, want once", page.Name, action.phrase, n)
		}
	}
	return slices.SortedFunc(slices.Values(actions), func(a, b pageAction) int {
		return cmp.Compare(strings.Index(page.Text, a.phrase), strings.Index(page.Text, b.phrase))
	})
}

// finishRevocations runs the command that `signet keys list` shows for each revoked key that
// is still in Vault.
func (in *incident) finishRevocations(t *testing.T) {
	t.Helper()
	listing := in.term.run(t, "signet keys list")
	for _, match := range regexp.MustCompile(`STILL IN RING .*; run: (signet .*\n)`).FindAllStringSubmatch(listing, -1) {
		in.term.run(t, confirmed(match[1]))
	}
}
