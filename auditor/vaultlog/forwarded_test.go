package vaultlog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/testutil"
	"signet/testutil/expect"
)

// The lines of a forwarded write imitate Vault Enterprise, which has not been run.
const (
	asAlice    = `"auth":{"accessor":"a","display_name":"ldap-alice","metadata":{"username":"alice"},"policies":["admin"]},`
	theRequest = `"request":{"id":"1","operation":"update","path":"transit/keys/es/config","namespace":{"id":"root"}},`

	standbyRequest  = asAlice + theRequest + `"type":"request"`
	activeRequest   = theRequest + `"forwarded_from":"vault-2:8200","type":"request"`
	activeResponse  = theRequest + `"forwarded":true,"type":"response"`
	standbyResponse = asAlice + activeResponse
	// Vault 1.21 marks a response as it does a request, and never sets "forwarded".
	newerResponse = theRequest + `"forwarded_from":"vault-2:8200","type":"response"`
)

// scanMembers scans a log with one line a millisecond, each of which has the given members.
func scanMembers(t *testing.T, filter vaultlog.Filter, lines ...string) ([]entry, vaultlog.Stats) {
	t.Helper()
	var log strings.Builder
	for i, members := range lines {
		fmt.Fprintf(&log, "{%s,\"time\":%q}\n", members, noon.Add(time.Duration(i)*time.Millisecond).Format(time.RFC3339Nano))
	}
	return scan(t, logscan.Source{Paths: []string{testutil.TempFile(t, "audit.log", log.String())}}, filter)
}

func TestAuthorOfForwardedWrite(t *testing.T) {
	edit := func(line, old, replacement string) string { return strings.ReplaceAll(line, old, replacement) }
	mallory := edit(standbyRequest, "alice", "mallory")

	for name, c := range map[string]struct {
		lines []string
		want  string
	}{
		"both nodes":             {[]string{standbyRequest, activeRequest, activeResponse, standbyResponse}, "alice"},
		"newer Vault":            {[]string{standbyRequest, activeRequest, newerResponse, asAlice + newerResponse}, "alice"},
		"active request first":   {[]string{activeRequest, standbyRequest, activeResponse, standbyResponse}, "alice"},
		"two audit devices":      {[]string{standbyRequest, edit(standbyRequest, `"a"`, `"b"`), activeRequest, activeResponse}, "alice"},
		"failed write":           {[]string{standbyRequest, activeRequest, `"error":"invalid",` + activeResponse}, "alice"},
		"empty auth":             {[]string{standbyRequest, `"auth":{"token_type":"default"},` + activeResponse}, "alice"},
		"only the active node":   {[]string{activeRequest, activeResponse}, ""},
		"active clock behind":    {[]string{activeRequest, activeResponse, standbyRequest, standbyResponse}, ""},
		"not forwarded":          {[]string{standbyRequest, edit(activeResponse, `"forwarded":true,`, "")}, ""},
		"a shipper's member":     {[]string{standbyRequest, edit(activeResponse, "true", `{"for":"x"}`)}, ""},
		"another ID":             {[]string{edit(mallory, `"1"`, `"2"`), activeRequest, activeResponse}, ""},
		"another path":           {[]string{edit(mallory, "config", "rotate"), activeRequest, activeResponse}, ""},
		"another operation":      {[]string{edit(mallory, "update", "read"), activeRequest, activeResponse}, ""},
		"rival author before":    {[]string{mallory, standbyRequest, activeRequest, activeResponse}, ""},
		"rival author after":     {[]string{standbyRequest, mallory, activeRequest, activeResponse}, ""},
		"rival policies":         {[]string{standbyRequest, edit(standbyRequest, "admin", "signet-keeper"), activeResponse}, ""},
		"response has an author": {[]string{mallory, standbyResponse}, "alice"},
		"author without policy":  {[]string{mallory, edit(standbyResponse, `,"policies":["admin"]`, "")}, "alice"},
	} {
		t.Run(name, func(t *testing.T) {
			entries, stats := scanMembers(t, vaultlog.Filter{}, c.lines...)
			if len(entries) == 0 {
				t.Fatalf("got no entries, and the problems %v", stats.FirstProblems)
			}

			expect.Equal(t, "problems", stats.Problems, 0)
			expect.Equal(t, "the first entry is a response", entries[0].HasResponse, true)
			expect.Equal(t, "author", entries[0].Name(), c.want)
		})
	}
}

// The same path in another namespace is another object, and its users are other people.
func TestForwardedWriteTakesNoAuthorFromAnotherNamespace(t *testing.T) {
	inRoot := strings.NewReplacer("transit/keys/es/config", "sys/audit/file")
	inTeam := strings.NewReplacer("transit/keys/es/config", "sys/audit/file", `{"id":"root"}`, `{"path":"team/"}`)

	entries, _ := scanMembers(t, vaultlog.Filter{Namespace: "team"}, inTeam.Replace(standbyRequest), inRoot.Replace(activeResponse))
	if len(entries) != 1 {
		t.Fatalf("got %d entries, want 1", len(entries))
	}

	expect.Equal(t, "author", entries[0].Name(), "")
}

// Otherwise, each rotation that a standby forwards would seem to come from a stranger.
func TestForwardedWriteKeepsSignetPolicy(t *testing.T) {
	keeper := strings.ReplaceAll(standbyRequest, "admin", "signet-keeper")

	entries, _ := scanMembers(t, vaultlog.Filter{}, keeper, activeRequest, activeResponse)
	if len(entries) != 1 {
		t.Fatalf("got %d entries, want 1", len(entries))
	}

	expect.Equal(t, "policies", entries[0].Policies, []string{"signet-keeper"})
	expect.Equal(t, "has Signet's policy", entries[0].HasSignetPolicy, true)
}

// The reader forgets a request with its first response, so no later entry can use its author.
func TestForwardedWriteLendsItsAuthorOnce(t *testing.T) {
	entries, _ := scanMembers(t, vaultlog.Filter{}, standbyRequest, activeResponse, standbyRequest, activeResponse)
	if len(entries) != 2 {
		t.Fatalf("got %d entries, want 2", len(entries))
	}

	expect.Equal(t, "the second entry is a duplicate", entries[1].Duplicate, true)
	expect.Equal(t, "its author", entries[1].Name(), "")
}
