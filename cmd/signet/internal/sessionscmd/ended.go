package sessionscmd

import (
	"context"
	"slices"

	"signet/cmd/signet/internal/cli"
	"signet/refresh"
)

var endingTexts = map[refresh.Ending]string{
	refresh.EndingRevoked:    "revoked",
	refresh.EndingReuse:      "a refresh token was reused",
	refresh.EndingLogout:     "logged out by an application",
	refresh.EndingProvider:   "logged out by the provider",
	refresh.EndingOperator:   "revoked by an operator",
	refresh.EndingMissing:    "timed out or was lost",
	refresh.EndingCovered:    "revoked, timed out or lost",
	refresh.EndingNotAllowed: "not allowed by its client's entry",
}

// listEnded is like list, but includes the sessions that have ended, and says why.
func (s *sessionManager) listEnded(ctx context.Context, sel *selection, limit int, format cli.Format) error {
	found := []refresh.Fate{} // encode as [], not null
	for _, o := range sel.owners() {
		fates, err := s.store.History(ctx, o, limit)
		if err != nil {
			return s.wrapRedisError(err)
		}
		found = append(found, fates...)
	}
	slices.SortStableFunc(found, func(a, b refresh.Fate) int { return b.CreatedAt.Compare(a.CreatedAt) })
	found = firstOf(s, found, limit)

	cli.Notef(s.cmd, "this list has up to %d endings of the last three days for each subject, and may lack sessions that timed out", refresh.MaxEndings)
	result := struct {
		Sessions []refresh.Fate `json:"sessions"`
	}{found}
	return format.Show(s.cmd, result, func(t cli.Table) {
		t.HeaderWith(cli.Columns{Optional: []string{"SID"}}, "SID", "CLIENT", "SUBJECT", "CREATED", "ENDED", "STATE")
		for _, f := range found {
			state := "active"
			if f.Ending != nil {
				state = endingTexts[*f.Ending]
			}
			t.Row(f.SID, f.ClientID, f.Subject, cli.TimeCell(f.CreatedAt), cli.TimeCell(f.EndedAt), state)
		}
	})
}
