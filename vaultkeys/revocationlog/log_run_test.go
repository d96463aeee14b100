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
	})
}
