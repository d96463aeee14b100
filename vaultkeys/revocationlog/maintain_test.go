package revocationlog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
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

// failSegmentWrites makes Vault fail the writes of the first segment.
func (f *fixture) failSegmentWrites(err error) {
	f.vault.Fail(func(op, p string) error {
		if op == "write" && p == path+"/0" {
			return err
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

func TestFrozenSegmentLeavesTheLogOnlyOnceItIsEmpty(t *testing.T) {
	meanwhile := func(head string) func(*fixture) {
		return func(f *fixture) {
			f.before(func(op, _ string) bool { return op == "write" }, func() { f.overwrite("head", head) })
		}
	}
	for name, c := range map[string]struct {
		prepare func(*fixture)
		want    error
	}{
		"it has a live entry":         {func(f *fixture) { f.freeze(1, time.Hour) }, nil},
		"its read fails":              {func(f *fixture) { f.failReads("0") }, vaultapi.ErrUnavailable},
		"its write fails":             {func(f *fixture) { f.failSegmentWrites(vaultapi.ErrUnavailable) }, vaultapi.ErrUnavailable},
		"another replica comes first": {func(f *fixture) { f.failSegmentWrites(vaultapi.ErrBadRequest) }, nil},
		"the log is replaced":         {meanwhile(`{"v":1,"log":"y","n":1,"writes":[{"tag":"t"}]}`), nil},
		"the log is restored":         {meanwhile(`{"v":1,"log":"x","writes":[{"tag":"t"}]}`), nil},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.freeze(1, -time.Minute)
				c.prepare(f)

				f.wantError(f.Erase(f.t.Context()), c.want)

				expect.Equal(f.t, "first segment", f.read().segment.First, 0)
			})
		})
	}
}

func TestEraseLeavesBucketOfLiveEntriesAlone(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a", "b")
		before := f.stored()

		f.must(f.Erase(f.t.Context()))

		expect.Equal(f.t, "secrets", f.stored(), before)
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

func TestReplaceEmptiesSlotThatHoldsAnEarlierSegment(t *testing.T) {
	run(t, func(f *fixture) {
		f.freeze(1, time.Hour)
		f.overwrite("head", fmt.Sprintf(`{"v":1,"log":"x","n":%d,"first":%d,"writes":[{"tag":"t"}]}`, slots+1, slots))

		f.must(f.Replace(f.t.Context()))

		f.must(f.Check(f.t.Context()))
		expect.Equal(f.t, "an entry keeps the segment", strings.Contains(f.stored(), keepEntry.Key), true)
	})
}

// The writer of the later segment has a clock that is behind.
func TestReplaceKeepsSlotThatHoldsALaterSegment(t *testing.T) {
	run(t, func(f *fixture) {
		f.overwrite("0", fmt.Sprintf(`{"v":1,"log":"x","n":%d,"writes":[{"tag":"t","at":1}]}`, slots))
		f.overwrite("head", `{"v":1,"log":"x","n":1,"writes":[{"tag":"t"}],"buckets":[[20,0]]}`)
		before := f.vault.Calls("write", path+"/0")

		f.must(f.Replace(f.t.Context()))

		expect.Equal(f.t, "writes", f.vault.Calls("write", path+"/0"), before)
	})
}

// onlyMetadata has metadata without a version for each secret, as after `vault kv metadata put`.
type onlyMetadata struct{ *vaulttest.Fake }

func (v onlyMetadata) Read(ctx context.Context, p string, out any) (vaultapi.Meta, error) {
	if strings.HasPrefix(p, MetadataPath(path)) {
		return vaultapi.Meta{}, nil
	}
	return v.Fake.Read(ctx, p, out)
}

func TestSecretWithoutVersionIsNotTakenForDeleted(t *testing.T) {
	run(t, func(f *fixture) {
		f.must(f.open(func(c *Config) { c.Vault = onlyMetadata{f.vault} }).Check(f.t.Context()))
	})
}
