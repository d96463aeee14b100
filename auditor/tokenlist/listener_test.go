package tokenlist_test

import (
	"testing"

	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/tokenlist"
	"signet/auditor/vaultlog"
	"signet/testutil/expect"
)

func TestListenerEmitsEachTokenOnce(t *testing.T) {
	defer tokenlist.SetMaxHeld(0)()
	source := newSource(t)
	var got []string
	emit := func(token *tokenlist.Token) { got = append(got, token.Record.JTI) }
	if _, err := tokenlist.List(t.Context(), source, tokenlist.Filter{}, logscan.Span{}, emit); err != nil {
		t.Fatal(err)
	}
	want := got

	logs, err := logmerge.Open(source, logscan.Source{}, vaultlog.Filter{})
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()

	got = nil
	l := tokenlist.NewListener(tokenlist.Filter{}, logscan.Span{}, emit)
	for range 2 {
		reader := logs.Read(t.Context(), l.Problem)
		for reader.More() {
			l.Observe(reader)
		}
		l.Finish(nil, reader.Finish())
		reader.Close()
		l.Reset()
	}
	expect.Equal(t, "after two passes", got, want)
	expect.Equal(t, "count", l.Summary().Tokens, len(want))

	got = nil
	l = tokenlist.NewListener(tokenlist.Filter{}, logscan.Span{}, emit)
	reader := logs.Read(t.Context(), l.Problem)
	defer reader.Close()
	for len(got) == 0 && reader.More() {
		l.Observe(reader)
	}
	expect.Equal(t, "a failed pass has a summary", l.Summary() != nil, false)
	expect.Equal(t, "tokens of a failed pass", l.Emitted(), len(got))
}
