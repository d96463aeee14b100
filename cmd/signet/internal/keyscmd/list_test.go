package keyscmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestListNotesThatFirstRingWaits(t *testing.T) {
	for name, c := range map[string]struct {
		record, flags string
		noted         bool
	}{
		"waiting":              {record: `{"default":"es"}`, noted: true},
		"waiting, as JSON":     {record: `{"default":"es"}`, flags: "--ring hs -o json", noted: true},
		"another ring listed":  {record: `{"default":"es"}`, flags: "--ring es"},
		"signing":              {record: `{"default":"hs"}`},
		"removed default ring": {record: `{"default":"old"}`},
		"no record":            {},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addHS256Ring(t)
			if err := f.Redis.Set("signet:seen:rings", c.record); err != nil {
				t.Fatal(err)
			}

			stdout, stderr := f.runKeys(t, clitest.ExitOK, strings.Fields("list "+c.flags))

			expect.Equal(t, "noted", strings.Contains(stdout+stderr, "ring hs is not the default yet: ring es signs"), c.noted)
		})
	}
}
