package revocationlog

import (
	"slices"
	"strings"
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
	merge := func(f *fixture) error {
		_, err := f.Append(f.t.Context(), change(time.Hour, "x", "y"))
		return err
	}
	for _, c := range []struct {
		name, secret string
		op           func(*fixture) error
	}{
		{"checking a segment", "1", check},
		{"replacing the head", "head", replace},
		{"replacing a segment", "1", replace},
		{"merging the head", "1", merge},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, numbered("a", 10)...)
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
				f.freeze(slots-1, time.Hour)
				f.before(func(_, p string) bool { return p == path+"/0" }, func() {
					f.add(time.Hour, numbered("a", 16)...)
					c.meanwhile(f)
				})

				f.wantError(f.open().Check(f.t.Context()), c.want)
			})
		})
	}
}

func TestRunErasesExpiredEntries(t *testing.T) {
	run(t, func(f *fixture) {
		f.freeze(1, time.Minute)
		for _, n := range numbered("", 10) {
			f.add(time.Minute, "gone"+n)
			f.add(24*time.Hour, "kept"+n)
		}
		f.add(time.Minute, "gone")
		f.runFor(time.Hour)

		if text := f.stored(); strings.Contains(text, "gone") || strings.Contains(text, "frozen") {
			f.t.Errorf("expired entries remain: %s", text)
		}
		expect.Equal(f.t, "keys", f.keys(), numbered("kept", 10))
		expect.Equal(f.t, "first segment", f.read().segment.First, 1)
		expect.Equal(f.t, "entries in memory", f.memory.len(), 10)
	})
}

// remove returns a function that deletes a secret, as `vault kv delete` does.
func remove(name string) func(*fixture) {
	return func(f *fixture) {
		_, err := f.vault.Delete(f.t.Context(), path+"/"+name)
		f.must(err)
	}
}

// destroy is like remove, but for `vault kv destroy`.
func destroy(name string) func(*fixture) {
	return func(f *fixture) {
		_, err := f.vault.Write(f.t.Context(), "signet-revocations/destroy/log/"+name, nil, nil)
		f.must(err)
	}
}

func TestDeletedSecretIsNotReplaced(t *testing.T) {
	for _, name := range []string{"head", "0"} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, numbered("a", 11)...)
				remove(name)(f)
				before := f.stored()

				f.wantError(f.Check(f.t.Context()), ErrRestorable)
				f.wantError(f.Replace(f.t.Context()), ErrRestorable)

				expect.Equal(f.t, "secrets", f.stored(), before)
			})
		})
	}
}

func TestUnreadableLogIsReplaced(t *testing.T) {
	keys := numbered("a", 11) // eight in the first bucket, two in the second, and one in the head
	for name, c := range map[string]struct {
		damage func(*fixture)
		want   []string
	}{
		"garbled head":      {func(f *fixture) { f.overwrite("head", "{") }, nil},
		"destroyed head":    {destroy("head"), nil},
		"garbled segment":   {func(f *fixture) { f.overwrite("0", "[]") }, keys[8:]},
		"destroyed segment": {destroy("0"), keys[8:]},
		"outdated bucket": {func(f *fixture) {
			f.overwrite("0", `{"v":1,"log":"`+f.Head().segment.Log+`","writes":[{"at":1,"entries":["token 0 9999999999 a000"]}]}`)
		}, slices.Concat(keys[:1], keys[8:])},
		"destroyed next slot": {func(f *fixture) {
			f.overwrite("2", "old")
			destroy("2")(f)
		}, keys},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, keys...)
				f.must(f.Check(f.t.Context()))
				c.damage(f)
				f.wantError(f.Check(f.t.Context()), ErrUnreadable)

				f.must(f.Replace(f.t.Context()))
				f.must(f.Check(f.t.Context()))
				f.add(time.Hour, numbered("x", 10)...)
				expect.Equal(f.t, "keys", f.keys(), slices.Concat(c.want, numbered("x", 10)))
			})
		})
	}
}
