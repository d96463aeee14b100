package auditcmd

import (
	"html"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// followExample calls one function for each row of a worked example, whose November 15 is the
// collector's March 1. The first row is on firstDay of March. Each function returns what the
// commands printed, which must include all that the row quotes, or "" if the row runs none.
func followExample(t *testing.T, example doctest.Page, firstDay int, actions ...func(at time.Time) (out string)) {
	t.Helper()
	example.Text = strings.NewReplacer(
		"2026-11-15", "2026-03-01",
		// These two names are not quoted from a command.
		"`SignetReconcileFailed`", "",
		"`admins`", "",
	).Replace(example.Text)
	events := example.Timeline(t, march(firstDay, 0))
	if len(events) != len(actions) {
		t.Fatalf("%s has %d rows, but the test follows %d", example.Name, len(events), len(actions))
	}

	for i, event := range events {
		out := actions[i](event.At)
		if out != "" && strings.Contains(event.Text, "`") {
			clitest.WantContains(t, out, event.Inline(t, "")...)
		}
	}
}

// withWatchFromNoon is like withWatch, but runs test from noon on March 1.
func withWatchFromNoon(t *testing.T, test func(*watchedHost)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(march(1, 12)))
		h := &watchedHost{collector: newUncheckedDayFrom(t, time.Now().UTC().Add(-5*time.Second))}
		h.pass(10 * time.Second)
		h.startWatch()
		defer func() { h.stopWatch() }()
		test(h)
	})
}

// skipTo is like pass, but for hours or days. To save time, the watch is stopped meanwhile, and
// the replica signs only around each midnight and just before at.
func (h *watchedHost) skipTo(at time.Time) {
	signFrom := func(start time.Time, d time.Duration) {
		time.Sleep(time.Until(start))
		h.now = time.Now().UTC()
		h.pass(d)
	}

	h.stopWatch()
	for midnight := h.now.Truncate(oneDay).Add(oneDay); midnight.Before(at); midnight = midnight.Add(oneDay) {
		signFrom(midnight.Add(-5*time.Second), 20*time.Second)
	}
	signFrom(at.Add(-10*time.Second), 10*time.Second)
	h.startWatch()
}

func TestTwoAcceptancesExample(t *testing.T) {
	example := doctest.Read(t, "docs/audit/using.md").Section(t, "Example: two acceptances")
	for name, tc := range map[string]struct {
		wholeDay   bool
		reportCode int
	}{
		"the finding's ID": {reportCode: clitest.ExitOK},
		"the day's ID":     {wholeDay: true, reportCode: clitest.ExitFound},
	} {
		t.Run(name, func(t *testing.T) {
			withWatchFromNoon(t, func(h *watchedHost) {
				var ids []string
				sign := func(signer vaultlogtest.Identity) func(time.Time) string {
					return func(at time.Time) string {
						h.skipTo(at)
						id := h.signAs(signer)
						ids = append(ids, id)
						h.pass(time.Minute)
						out := h.audit(clitest.ExitFound, "status")
						clitest.WantContains(h.t, out, "MISUSE", id, "1 alarm;")
						return out
					}
				}
				endAlarm := func(wantInFile bool) func(time.Time) string {
					return func(at time.Time) string {
						h.skipTo(at)
						id := ids[len(ids)-1]
						out := h.audit(clitest.ExitOK, "accept "+id+byAnn)
						h.audit(clitest.ExitOK, "status")
						expect.Equal(h.t, "the accept file has the ID", strings.Contains(string(testutil.ReadFile(h.t, "accepted")), id), wantInFile)
						return out
					}
				}

				followExample(h.t, example, 1,
					sign(manualToken("root")), endAlarm(true),
					sign(vaultlogtest.Identity{Role: "admins", Policies: []string{"admins"}}), endAlarm(false),
					func(at time.Time) string {
						h.skipTo(at)
						night := h.audit(clitest.ExitFound, "days")
						wantAbsent(h.t, night, ids[0])
						clitest.WantContains(h.t, night, ids[1])
						return night
					},
					func(at time.Time) string {
						h.skipTo(at)
						id := ids[1]
						if tc.wholeDay {
							id = dayID(h.audit(clitest.ExitFound, "days --max-days 0 -o json"), 1)
						}
						out := h.audit(clitest.ExitOK, "accept "+id+" --by Ann --reason demonstration")
						clitest.WantContains(h.t, h.audit(clitest.ExitOK, "days --all"), "2026-03-01 accepted")
						return out
					},
					func(at time.Time) string {
						h.skipTo(at)
						const report = "report --reconcile --since 2026-03-01T12:00:00Z --until 2026-03-02 --out report.html"
						h.audit(tc.reportCode, report)
						page := html.UnescapeString(string(testutil.ReadFile(h.t, "report.html")))
						clitest.WantContains(h.t, page, ids[0], ids[1], "Ann", "drill", "demonstration")
						return page
					},
				)
			})
		})
	}
}

// newHeldRecords returns a collector whose replica signs every five seconds from 11:05 until 11:15
// on March 1. The function sets when those records arrive, which is never until it is called.
func newHeldRecords(t *testing.T) (c *collector, arrive func(time.Time)) {
	t.Helper()
	from, to := march(1, 11).Add(5*time.Minute), march(1, 11).Add(15*time.Minute)
	c = newLateCollector(t, 0)
	for c.now = from.Add(-time.Minute); c.now.Before(to.Add(time.Minute)); c.now = c.now.Add(5 * time.Second) {
		c.issue(int(c.requests))
		c.flush()
	}
	c.issueBetween(march(2, 0).Add(-5*time.Second), march(2, 0).Add(time.Minute))

	arrive = func(at time.Time) { c.delay("signet", from, to, at) }
	arrive(never)
	return c, arrive
}

// runJob audits March 1 with the lines that have arrived by the given time.
func (c *collector) runJob(at time.Time, wantCode int) string {
	c.t.Helper()
	c.deliver(at)
	return c.audit(wantCode, "days --until 2026-03-02")
}

func TestLateRecordsExample(t *testing.T) {
	c, arrive := newHeldRecords(t)
	var list string

	followExample(t, doctest.Read(t, "docs/audit/lost-lines.md").Section(t, "Example: late records"), 2,
		func(at time.Time) string { return c.runJob(at, clitest.ExitFound) },
		func(at time.Time) string {
			arrive(at)
			return ""
		},
		func(at time.Time) string {
			list = c.runJob(at, clitest.ExitFound)
			return list
		},
		func(time.Time) string {
			c.audit(clitest.ExitOK, "accept "+dayID(list, 1)+byAnn)
			return list
		},
		func(at time.Time) string {
			out := c.runJob(at, clitest.ExitOK)
			clitest.WantContains(t, out, "0 clean, 1 accepted, 0 open")
			return out
		},
	)
}

// The example ends with records that arrive on November 28, which is March 14.
func TestVeryLateRecordsNeedACopy(t *testing.T) {
	c, arrive := newHeldRecords(t)
	c.runJob(march(2, 3), clitest.ExitFound)
	arrive(march(14, 9))
	clitest.WantContains(t, c.runJob(march(14, 10), clitest.ExitFound), "open: possible misuse")

	c.writeFile("logs/recent/20260301/signet.late", string(testutil.ReadFile(t, "logs/recent/20260314/signet.host")))

	clitest.WantContains(t, c.audit(clitest.ExitFound, "days --until 2026-03-02"), "open: clean now")
}

func TestLateLineExample(t *testing.T) {
	example := doctest.Read(t, "docs/audit/lost-lines.md").Section(t, "Example: a late line reopens a day")
	withWatchFromNoon(t, func(h *watchedHost) {
		var id, lines string

		followExample(h.t, example, 1,
			func(at time.Time) string {
				h.skipTo(at)
				id, lines = h.signAs(manualToken("root")), h.takeVaultLines()
				return ""
			},
			func(at time.Time) string {
				h.skipTo(at)
				out := h.audit(clitest.ExitOK, "days")
				clitest.WantContains(h.t, out, "1 clean, 0 accepted, 0 open")
				return out
			},
			func(at time.Time) string {
				h.skipTo(at)
				h.appendTo(at.Format("logs/recent/20060102/vault.standby"), lines)
				h.pass(time.Minute)
				return h.audit(clitest.ExitFound, "status")
			},
			func(at time.Time) string {
				h.skipTo(at)
				out := h.audit(clitest.ExitFound, "days")
				clitest.WantContains(h.t, out, "2026-03-01 open", id)
				return out
			},
		)
	})
}
