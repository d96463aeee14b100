package issuer_test

import (
	"context"
	"errors"
	"testing"

	"signet/issuer"
	"signet/refresh"
)

func TestMissedNamesOnlyCertainMistakes(t *testing.T) {
	t.Parallel()
	remembers := func(_ context.Context, id string) (bool, error) {
		if id == "undecided" {
			return false, errors.New("no response")
		}
		return id == "removed", nil
	}
	const valid = "clients:\n  - {id: known, enabled: false}\n"

	for name, c := range map[string]struct {
		file  string
		owner refresh.Owner
		want  error
	}{
		"listed client":               {valid, refresh.Owner{ClientID: "known"}, nil},
		"misspelled client":           {valid, refresh.Owner{ClientID: "knwon"}, issuer.ErrUnknownClient},
		"removed client":              {valid, refresh.Owner{ClientID: "removed"}, nil},
		"Redis fails":                 {valid, refresh.Owner{ClientID: "undecided"}, nil},
		"a file has errors":           {valid + "  - {id: broken, ttl: soon}\n", refresh.Owner{ClientID: "other"}, nil},
		"misspelled subject":          {valid, refresh.Owner{Subject: "knwon"}, issuer.ErrImpossibleSubject},
		"removed client as a subject": {valid, refresh.Owner{Subject: "removed"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newStandingHarness(t, c.file)
			if err := issuer.Missed(t.Context(), h.registry, remembers, c.owner); !errors.Is(err, c.want) {
				t.Errorf("got error %v, want %v", err, c.want)
			}
		})
	}
}
