package revocationlog

import (
	"context"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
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
			f.read() // which clears the error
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
	run(t, func(f *fixture) {
		f.add(time.Hour, "a")
		time.AfterFunc(time.Second, func() {
			if err := f.open().AppendKIDs(f.t.Context(), []string{kid}); err != nil {
				f.t.Error(err)
			}
		})

		f.runFor(time.Second + PollInterval)

		expect.Equal(f.t, "kids", f.Head().KIDs(), []string{kid})
	})
}

func TestLogIsUsableWhileItsRequestsSucceed(t *testing.T) {
	run(t, func(f *fixture) {
		usable := func() float64 { return testutil.MetricSum(f.t, f.metrics, "signet_revocation_log_usable") }
		expect.Equal(f.t, "position of a log that was never written", f.read().Position(), Position{})
		expect.Equal(f.t, "after a read", usable(), 0)

		f.add(time.Hour, "a")
		expect.Equal(f.t, "after a write", usable(), 1)

		f.vault.Seal(true)
		f.runFor(time.Second)
		expect.Equal(f.t, "while Vault is sealed", usable(), 0)
	})
}
