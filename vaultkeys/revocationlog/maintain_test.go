package revocationlog

import (
	"testing"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

// failReads makes Vault fail the reads of the named secret.
func (f *fixture) failReads(name string) {
	f.vault.Fail(func(op, p string) error {
		if op == "read" && p == path+"/"+name {
			return vaultapi.ErrUnavailable
		}
		return nil
	})
}

// A secret that Vault fails to return may be intact, so nothing may replace it.
func TestFailedReadIsNotTakenForDamage(t *testing.T) {
	check := func(f *fixture) error { return f.Check(f.t.Context()) }
	replace := func(f *fixture) error { return f.Replace(f.t.Context()) }
	seal := func(f *fixture) error {
		_, err := f.Append(f.t.Context(), change(time.Hour, "e"))
		return err
	}
	for _, c := range []struct {
		name, secret string
		op           func(*fixture) error
	}{
		{"checking a segment", "1", check},
		{"replacing the head", "head", replace},
		{"replacing a segment", "1", replace},
		{"sealing the head", "2", seal},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, "a", "b", "c", "d", "full")
				before := f.stored()

				f.failReads(c.secret)
				f.wantError(c.op(f), vaultapi.ErrUnavailable)

				f.vault.Fail(nil)
				expect.Equal(f.t, "secrets", f.stored(), before)
			})
		})
	}
}

func TestCheckOfBusyLogFindsNoDamage(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile func(*fixture)
		want      error
	}{
		{"slot is reused", func(*fixture) {}, nil},
		{"and then Vault fails", func(f *fixture) { f.failReads("head") }, vaultapi.ErrUnavailable},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, "a", "b")
				f.before(func(_, p string) bool { return p == path+"/0" }, func() {
					f.add(time.Hour, "c", "d", "e", "f", "g", "h", "i", "j")
					c.meanwhile(f)
				})

				f.wantError(f.open().Check(f.t.Context()), c.want)
			})
		})
	}
}
