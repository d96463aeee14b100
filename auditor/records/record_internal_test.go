package records

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"

	"signet/testutil/expect"
)

// The values that callers see must be those that the canonical hash covers.
func FuzzValuesAreCanonical(f *testing.F) {
	for _, members := range []string{
		`"sub":"shown","torn":"0","sub":"hashed"`,
		`"time":"2026-11-28T02:00:00.000000999+14:00"`,
		`"outcome":"issued","outcome":null`,
		`"outcomes":["issued","issued"],"outcomes":[null]`,
		`"sub":7,"batch":1e1`,
		"\"sub\":\"\xff\"",
		"\"outcomes\":[\"issued\",\"\xff\"]",
	} {
		f.Add(members)
	}

	f.Fuzz(func(t *testing.T, members string) {
		var seen, hashed Record
		_, isRecord := seen.read([]byte(`{"v":1,"seq":1,"time":"2026-11-27T12:00:00Z","replica":"r1","event":"token",` + members + `}`))
		full, err := seen.Full()
		if !isRecord || err != nil {
			return
		}
		if _, isRecord := hashed.read(full.Append(nil)); !isRecord {
			return // Signet never writes such a line, so no head has its hash
		}

		seen.Text, seen.Hash = hashed.Text, hashed.Hash
		if got, want := fmt.Sprintf("%+v", seen.values()), fmt.Sprintf("%+v", hashed.values()); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

// values returns the fields, because a Record itself prints only its location.
func (r *Record) values() (all []any) {
	for field, value := range reflect.ValueOf(*r).Fields() {
		if field.IsExported() {
			all = append(all, value.Interface())
		}
	}
	return all
}

// Sorting must see the position that reading does, however a shipper has encoded it.
func FuzzPositionOf(f *testing.F) {
	f.Add(`1`, `"2026-11-27T12:00:00.000001Z"`, `"r1"`)
	f.Add(`"7"`, `"2026-11-28T02:00:00.000000999\u002b14:00"`, `"pod\/1"`)
	f.Add(`1e1`, ` "2026-11-27T12:00:00Z" `, `7`)
	f.Fuzz(func(t *testing.T, seq, at, replica string) {
		text := []byte(`{"v":1,"event":"token","seq":` + seq + `,"time":` + at + `,"replica":` + replica + `}`)
		got := positionOf(text)
		var r Record
		_, isRecord := r.read(text)
		addsMembers := strings.Contains(seq+at+replica, ",")
		if !isRecord || addsMembers || r.Seq > math.MaxInt32 {
			return
		}
		if got.Number != r.Seq || !got.At.Equal(r.Time) {
			t.Errorf("%s: got %v, want number %d at %s", text, got, r.Seq, r.Time)
		}
	})
}

func TestPositionOfReorderedMembers(t *testing.T) {
	const seq, at, replica = `"seq":7`, `"time":"2026-11-27T12:00:00Z"`, `"replica":"r1"`
	for _, members := range [][]string{{seq, at, replica}, {at, replica, seq}, {replica, seq, at}} {
		t.Run(strings.Join(members, ","), func(t *testing.T) {
			text := "{" + strings.Join(members, ",") + "}"
			got := positionOf([]byte(text))
			expect.Equal(t, "Number", got.Number, 7)
			if got.At.IsZero() {
				t.Error("At is zero")
			}
			expect.Equal(t, "Writer", got.Writer, "r1")
		})
	}
}
