package redis_test

import (
	"strings"
	"testing"
	"time"

	"signet/redis/redisconn"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/redistest"
)

// startRestartable starts a server with an append-only file and the given ACL. It returns
// the server and a function that opens a session store as the given user.
func startRestartable(t *testing.T, acl string) (server *redistest.Process, open func(user string) *refresh.Store) {
	t.Helper()
	config := "port PORT\nbind 127.0.0.1\ndir DIR\nsave \"\"\nappendonly yes\n"
	server = redistest.StartConfigured(t, config+"aclfile "+testutil.TempFile(t, "users.acl", acl)+"\n")
	return server, func(user string) *refresh.Store {
		c := redisconn.Config{Addresses: []string{server.Addr}, Username: user, Password: password, Timeout: 10 * time.Second}
		return newStore(redistest.Open(t, c))
	}
}

// TestRestartKeepsIndexes checks that a session is still listed after Redis restarts, so
// that a logout can find it.
func TestRestartKeepsIndexes(t *testing.T) {
	t.Parallel()
	server, open := startRestartable(t, readWithPasswords(t, currentFiles+"/users.acl"))
	mustLogin(t, open("signet"))
	server.Stop(t)
	server.Restart(t)
	bySubject := refresh.ListRequest{Owner: refresh.Owner{Subject: subject}}
	if sessions, _, err := open("signet").List(t.Context(), bySubject); err != nil || len(sessions) != 1 {
		t.Errorf("List = %+v, %v, want one session", sessions, err)
	}
	if _, _, err := open("default").List(t.Context(), bySubject); err == nil {
		t.Error("List succeeded as the default user, which should be disabled")
	}
}

// TestRestartKeepsRevocations checks that a revocation survives a Redis restart. It must do so
// even under an operator's own ACL, in which the default user may have no permissions.
func TestRestartKeepsRevocations(t *testing.T) {
	t.Parallel()
	rules := userRules(t, readWithPasswords(t, currentFiles+"/users.acl"), "signet")
	server, open := startRestartable(t, "user default reset\nuser signet "+strings.Join(rules, " ")+"\n")
	store := open("signet")
	keptToken, _ := mustLogin(t, store)
	_, session := mustLogin(t, store)
	if _, err := store.Revoke(t.Context(), session.SID, refresh.Owner{}); err != nil {
		t.Fatal(err)
	}
	server.Stop(t)
	server.Restart(t)
	store = open("signet")
	// A missing session is denied too, so make sure that Redis did not lose everything.
	if !isActive(t, store, keptToken) {
		t.Fatal("the session that was not revoked is lost")
	}
	denied, err := store.Denied(t.Context(), refresh.AccessToken{SID: session.SID, Subject: subject, ClientID: clientID})
	if err != nil || !denied {
		t.Errorf("Denied = %v, %v, want true", denied, err)
	}
}
