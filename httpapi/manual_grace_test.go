package httpapi_test

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// A graceExample replays a worked example whose session begins with the refresh token A.
type graceExample struct {
	*sessionSite

	page     doctest.Page
	midnight time.Time
	events   []doctest.Event
	tokens   map[string]siteResponse // by the example's letters
}

func newGraceExample(t *testing.T, page doctest.Page, settings entrySettings) *graceExample {
	t.Helper()
	g := &graceExample{sessionSite: newSessionSite(t), page: page}
	g.change("app", settings)
	g.midnight = g.now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 1)
	g.events = page.Timeline(t, g.midnight)
	g.advanceTo(g.events[0].At.Add(-time.Minute))
	g.tokens = map[string]siteResponse{"A": g.issue(true)}
	return g
}

func (g *graceExample) advanceTo(at time.Time) { g.advance(at.Sub(g.now())) }

// find returns what pattern captures in a page.
func (g *graceExample) find(page doctest.Page, pattern string) string {
	g.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(page.Text)
	if match == nil {
		g.t.Fatalf("%s has no match for %s", page.Name, pattern)
	}
	return match[1]
}

// timeAfter returns the time of day that follows text in the example.
func (g *graceExample) timeAfter(text string) time.Time {
	g.t.Helper()
	at, err := time.Parse(time.DateTime, g.midnight.Format(time.DateOnly)+" "+g.find(g.page, text+` (\d\d:\d\d:\d\d)`))
	if err != nil {
		g.t.Fatal(err)
	}
	return at
}

// replay sends each row's token at the row's time, and checks the result.
func (g *graceExample) replay(events []doctest.Event) {
	g.t.Helper()
	for _, event := range events {
		g.advanceTo(event.At)
		sent := g.find(event.Page, `\b([A-C])\b`)
		if strings.Contains(event.Text, "revokes the session") {
			g.wantRevoked(sent)
		} else {
			g.wantReturned(sent, g.find(event.Page, `Signet returns .*?\b([A-C])\b`))
		}
	}
}

// wantReturned checks which token a refresh returns. A new letter must be a new token.
func (g *graceExample) wantReturned(sent, want string) {
	g.t.Helper()
	response := g.must(g.refresh("app", g.tokens[sent]))
	got := string(rune('A' + len(g.tokens)))
	for letter, earlier := range g.tokens {
		if earlier.RefreshToken == response.RefreshToken {
			got = letter
		}
	}
	g.tokens[got] = response
	expect.Equal(g.t, "the token returned for "+sent, got, want)
}

// wantRevoked checks that a refresh is rejected, and that the newest token stops working too.
func (g *graceExample) wantRevoked(sent string) {
	g.t.Helper()
	newest := slices.Max(slices.Collect(maps.Keys(g.tokens)))
	g.wantError(g.refresh("app", g.tokens[sent]), "invalid_grant")
	g.wantError(g.refresh("app", g.tokens[newest]), "invalid_grant")
}

func TestGracePeriodExample(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/integrate/sessions.md").Section(t, "Grace period")
	for name, test := range map[string]func(g *graceExample){
		"the table": func(g *graceExample) { g.replay(g.events) },
		"the end of the grace period": func(g *graceExample) {
			g.replay(g.events[:3])
			g.advanceTo(g.timeAfter("may retry B until").Add(-time.Second))
			g.wantReturned("B", "C")
			g.advance(2 * time.Second)
			g.wantRevoked("B")
		},
		"an older token": func(g *graceExample) {
			g.replay(g.events[:3])
			g.wantRevoked(g.find(page, `may no longer retry ([A-C])`))
		},
		"an outage": func(g *graceExample) {
			g.replay(g.events[:1])
			g.advanceTo(g.timeAfter("retry at"))
			retry := request(http.MethodPost, "/oauth2/token", "grant_type=refresh_token&refresh_token="+g.tokens["A"].RefreshToken)
			retry.SetBasicAuth("app", g.secrets["app"])
			g.redis.SetError("ERR unavailable")
			expect.Equal(g.t, "the retry's status", g.server.send(retry).Code, http.StatusServiceUnavailable)
			g.redis.SetError("")

			g.advanceTo(g.timeAfter("another at"))
			g.wantReturned("A", g.find(page, `would still have returned ([A-C])`))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newGraceExample(t, page, nil))
		})
	}
}

func TestOfflineDeviceExample(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/integrate/offline-devices.md").Section(t, "Late retries")
	grace := strings.TrimPrefix(page.Inline(t, "^grace: ")[0], "grace: ")
	g := newGraceExample(t, page, entrySettings{"grace": grace, "idle": grace})

	g.replay(g.events)
}
