package refresh_test

import (
	"signet/refresh"
	"signet/refresh/refreshtest"
)

// keyTests cover rotating and retiring the MAC key, which authenticates both tokens and
// session records.
var keyTests = map[string]func(*fixture){
	"KeyRotationKeepsSessions":             keyRotation,
	"KeyRetirementInvalidatesIdleSessions": keyRetirement,
	"RetiredKeyIsRejectedWithoutRedis":     retiredKeySkipsRedis,
	"KeyOutageReturnsErrUnavailable":       keyOutage,
	"LaggingReplicaKeepsRecordMAC":         replicaWithOlderKey,
}

// A session survives repeated key rotations.
func keyRotation(f *fixture) {
	token, _ := f.create()
	for range 5 {
		f.keys.Rotate()
		token, _ = f.mustRefresh(token)
	}
	f.wantNoEvents()
}

// Retiring key version 1 invalidates its tokens, along with any session that has not been
// refreshed since the key was rotated. A refreshed session survives because its record MAC
// was upgraded to version 2.
func keyRetirement(f *fixture) {
	usedToken, refreshed := f.create()
	idleToken, idle := f.create()
	f.keys.Rotate()
	newToken, _ := f.mustRefresh(usedToken)
	f.keys.Retire(2)

	f.wantRejected(idleToken, refresh.CauseRetiredKey)
	f.wantRejected(usedToken, refresh.CauseRetiredKey)
	f.wantInactive(idle.SID)
	f.wantActive(refreshed.SID)
	f.mustRefresh(newToken)
	f.wantNoEvents()
}

// A token with a retired key version is rejected without contacting Redis.
func retiredKeySkipsRedis(f *fixture) {
	f.keys.Rotate()
	token, _ := f.create() // with version 2
	f.keys.Retire(3)
	before := f.hooks.count()
	f.wantRejected(token, refresh.CauseRetiredKey)
	if sent := f.hooks.count() - before; sent != 0 {
		f.t.Fatalf("sent %d commands to Redis, want none", sent)
	}
}

// While the MAC keys are unavailable, operations that need them return ErrUnavailable. The
// token works again once the keys are available.
func keyOutage(f *fixture) {
	token, session := f.create()
	a := f.mustCheck(token)
	f.keys.SetDown(true)
	_, _, err := f.refresh(token)
	f.wantUnavailable(err)
	_, _, err = f.store.Commit(f.ctx(), a)
	f.wantUnavailable(err)
	_, err = f.store.Denied(f.ctx(), refresh.AccessToken{SID: session.SID, Subject: subject, ClientID: client})
	f.wantUnavailable(err)
	_, _, err = f.store.List(f.ctx(), refresh.ListRequest{Owner: refresh.Owner{Subject: subject}})
	f.wantUnavailable(err)
	_, _, err = f.store.Create(f.ctx(), refresh.Family{1}, newSession())
	f.wantUnavailable(err)
	f.keys.SetDown(false)
	f.mustRefresh(token)
	f.wantNoEvents()
}

// A replica that has not yet seen a key rotation must not downgrade a record's MAC from
// version 2 to version 1. When version 1 is retired, the token that this replica issued is
// rejected, but the session stays active.
func replicaWithOlderKey(f *fixture) {
	version1 := refreshtest.NewKeys()
	f.keys.Rotate()
	token, session := f.create() // with version 2
	f.configure(func(c *refresh.Config) { c.Keys = laggingKeys{Keys: f.keys, current: version1} })
	token, _ = f.mustRefresh(token) // issued with version 1
	f.keys.Retire(2)
	f.wantActive(session.SID)
	f.wantRejected(token, refresh.CauseRetiredKey)
}

// laggingKeys simulates a replica that has not yet seen a key rotation. It can verify
// tokens of every version, but it issues new tokens with an older version.
type laggingKeys struct {
	*refreshtest.Keys
	current *refreshtest.Keys
}

func (k laggingKeys) Current() (int, []byte, error) { return k.current.Current() }
