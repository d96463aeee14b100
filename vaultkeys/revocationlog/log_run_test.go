package revocationlog

import (
	"context"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// runFor runs the log's background work for d.
func (f *fixture) runFor(d time.Duration) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	f.must(f.Run(ctx))
}

func TestRunWritesOnlyForAReason(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*fixture)
		want    int
	}{
		{"none", func(*fixture) {}, 0},
		{"no write has succeeded", func(f *fixture) { f.Log = f.open() }, 1},
		{"only a read has succeeded", func(f *fixture) { f.Log = f.open(); f.read() }, 1},
		{"the last request failed", func(f *fixture) {
			f.vault.Seal(true)
			_, err := f.Append(f.t.Context(), Change{})
			f.wantError(err, vaultapi.ErrSealed)
			f.vault.Seal(false)
		}, 1},
		{"an entry is queued", func(f *fixture) {
			f.vault.Seal(true)
			_, err := f.Append(f.t.Context(), change(time.Hour, "a"))
			f.wantError(err, vaultapi.ErrSealed)
			f.vault.Seal(false)
			f.writeErr = nil
		}, 1},
		{"the head has an invalid part", func(f *fixture) {
			f.overwrite("head", `{"v":1,"log":"x","writes":[{"tag":"t","entries":["junk"]}]}`)
		}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, "first")
				c.prepare(f)
				before := f.vault.Calls("write", path+"/head")

				f.runFor(time.Second)

				expect.Equal(f.t, "writes", f.vault.Calls("write", path+"/head")-before, c.want)
			})
		})
	}
}

func TestRunFindsWritesOfOtherReplicas(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*fixture)
		within  time.Duration
	}{
		{"normally", func(*fixture) {}, PollInterval},
		{"in a hurry", func(f *fixture) { f.Hurry() }, 1500 * time.Millisecond},
		{"after a failed read", func(f *fixture) { f.failReads("head") }, 1500 * time.Millisecond},
		{"while its own write hangs", func(f *fixture) { f.Log = f.open(func(c *Config) { c.Vault = hangingWrites{f.vault} }) }, PollInterval},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, "a")
				c.prepare(f)
				time.AfterFunc(time.Millisecond, func() {
					f.vault.Fail(nil)
					if _, err := f.open().Append(f.t.Context(), Change{Entries: change(time.Hour, "b", "c").Entries, KIDs: []string{kid}}); err != nil {
						f.t.Error(err)
					}
				})

				f.runFor(c.within)

				expect.Equal(f.t, "kids", f.Head().KIDs(), []string{kid})
				f.wantInMemory(f.Log, "b", "c")
				time.Sleep(writeTimeout) // for the write that hangs
			})
		})
	}
}

func TestRunNoticesLossWithoutLogout(t *testing.T) {
	type alarms struct{ Unusable, Lost bool }
	removeAll := func(f *fixture) { f.vault.RestoreSecrets(vaulttest.Secrets{}) }
	for name, c := range map[string]struct {
		change func(*fixture)
		want   alarms
	}{
		"no change":                 {func(*fixture) {}, alarms{}},
		"deleted head":              {remove("head"), alarms{Unusable: true}},
		"deleted with its metadata": {removeAll, alarms{Lost: true}},
		"deleted bucket":            {remove("0"), alarms{Lost: true}},
		"garbled bucket":            {func(f *fixture) { f.overwrite("0", "[]") }, alarms{Lost: true}},
		"replaced": {func(f *fixture) {
			destroy("head")(f)
			f.must(f.open().Replace(f.t.Context()))
		}, alarms{Lost: true}},
		"undeleted head": {func(f *fixture) {
			before := f.vault.Secrets()
			remove("head")(f)
			f.runFor(time.Minute)
			f.vault.RestoreSecrets(before)
		}, alarms{}},
		"restored Vault": {func(f *fixture) {
			backup := f.vault.Secrets()
			f.add(time.Hour, "c", "d")
			f.vault.RestoreSecrets(backup)
		}, alarms{}},
		"standby without the head": {func(f *fixture) { f.publish(f.t.Context(), &segment{}) }, alarms{}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, "a", "b")
				f.must(f.syncNow(f.Log))

				c.change(f)
				f.runFor(2 * eraseInterval)

				got := alarms{
					Unusable: testutil.MetricSum(f.t, f.metrics, "signet_revocation_log_usable") == 0,
					Lost:     testutil.MetricSum(f.t, f.metrics, "signet_revocation_log_discarded_total") > 0,
				}
				expect.Equal(f.t, "alarms", got, c.want)
				expect.Equal(f.t, "the status has a loss", !f.Status().LostAt.IsZero(), c.want.Lost)
				time.Sleep(writeTimeout) // for a write that is still in flight
			})
		})
	}
}

type hangingWrites struct{ *vaulttest.Fake }

func (hangingWrites) Write(ctx context.Context, _ string, _, _ any) (vaultapi.Meta, error) {
	<-ctx.Done()
	return vaultapi.Meta{}, vaultapi.ErrUnavailable
}

func TestLogIsUsableWhileItsRequestsSucceed(t *testing.T) {
	run(t, func(f *fixture) {
		usable := func() float64 { return testutil.MetricSum(f.t, f.metrics, "signet_revocation_log_usable") }
		f.read()
		expect.Equal(f.t, "after a read", usable(), 0)

		f.add(time.Hour, "a")
		expect.Equal(f.t, "after a write", usable(), 1)

		f.vault.Seal(true)
		f.runFor(time.Second)
		expect.Equal(f.t, "while Vault is sealed", usable(), 0)

		_, err := f.Append(f.t.Context(), Change{})
		f.wantError(err, vaultapi.ErrSealed)
		expect.Equal(f.t, "still confirmed", f.Status().Confirmed, true)
	})
}
