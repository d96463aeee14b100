package auditcmd

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// A watchedHost is a collector whose replica signs every ten seconds of virtual time, and whose
// watch is running.
type watchedHost struct {
	*collector

	output                     *testutil.LogBuffer
	stopWatch                  func()
	vaultPaused, recordsPaused bool // the shippers
	tokens                     int
}

// withWatch runs test from ten minutes before a midnight.
func withWatch(t *testing.T, test func(*watchedHost)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(march(1, 24).Add(-10 * time.Minute)))
		h := &watchedHost{collector: newUncheckedDayFrom(t, time.Now().UTC().Add(-5*time.Second))}
		h.pass(10 * time.Second)
		h.startWatch()
		defer func() { h.stopWatch() }()
		h.pass(time.Minute)
		h.audit(clitest.ExitOK, "status")
		test(h)
	})
}

func (h *watchedHost) startWatch(flags ...string) {
	ctx, cancel := context.WithCancel(h.t.Context())
	h.output = &testutil.LogBuffer{}
	code := make(chan int)
	go func() {
		code <- signet.Exec(ctx, append([]string{"audit", "watch", "--listen", "off"}, flags...), h.output, h.output)
	}()
	h.stopWatch = func() {
		cancel()
		expect.Equal(h.t, "the watch's exit code", <-code, clitest.ExitOK)
		h.stopWatch = func() {}
	}
	synctest.Wait()
}

func (h *watchedHost) pass(d time.Duration) {
	for range d / (10 * time.Second) {
		h.tokens++
		h.issue(1 + h.tokens)
		dir := h.now.Format("logs/recent/20060102/")
		h.must(os.MkdirAll(dir, 0o700))
		if !h.vaultPaused {
			h.appendTo(dir+"vault.active", h.vaultLog.String())
			h.vaultLog.Reset()
		}
		if !h.recordsPaused {
			h.appendTo(dir+"signet.host", h.records.Text())
			h.records.Lines = nil
		}

		time.Sleep(10 * time.Second)
		synctest.Wait()
		h.now = time.Now().UTC()
	}
}

// signLikeReplica adds a signature with the replica's role, a reference and a head.
func (h *watchedHost) signLikeReplica() string {
	h.identity.Accessor, h.identity.Address = "attacker", "10.0.0.66"
	h.signWithHead("Zm9yZ2Vk", "forged", audit.FormatHead(audit.Hash{1}))
	h.identity.Accessor, h.identity.Address = "", ""
	return vaultlogtest.ID(h.requests)
}

func TestWatchIsQuietAcrossMidnight(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.pass(12 * time.Minute)

		out := h.audit(clitest.ExitOK, "status")
		clitest.WantContains(h.t, out, "arrives in logs/recent/20260302/vault.active", "arrive from signet-1", "no alarms")
		expect.Equal(h.t, "lines of output", strings.Count(h.output.String(), "\n"), 1)
		results, _ := filepath.Glob("results/*.json")
		expect.Equal(h.t, "results", len(results), 0)
	})
}

func TestMisuseStaysUntilAccepted(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		id, other := h.signAs(administrator), h.change("sys/remount")
		h.pass(40 * time.Second)
		clitest.WantContains(h.t, h.audit(clitest.ExitFound, "status"), id, other, "2 alarms", "signet audit accept ID")
		clitest.WantContains(h.t, h.output.String(), "ALARM (misuse): undeclared_signature by ada from 10.0.0.7")

		h.stopWatch()
		h.pass(5 * time.Minute)
		h.startWatch()
		clitest.WantContains(h.t, h.audit(clitest.ExitOK, "accept "+id+byAnn), "Ended 1 alarm", "Accepted by Ann")

		out := h.audit(clitest.ExitFound, "status")
		clitest.WantContains(h.t, out, "signet audit accept "+other)
		wantAbsent(h.t, out, id)
		clitest.WantContains(h.t, string(testutil.ReadFile(h.t, "accepted")), id)
	})
}

func TestEndingUnexplainedAlarmAcceptsNothing(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		id := h.signLikeReplica()
		h.pass(3 * time.Minute)
		h.audit(clitest.ExitOK, "status")
		h.pass(time.Minute)
		clitest.WantContains(h.t, h.audit(clitest.ExitFound, "status -o json"), id, `"level": "unexplained"`)

		clitest.WantContains(h.t, h.audit(clitest.ExitOK, "accept "+id+byAnn), "may still report: "+id)

		h.audit(clitest.ExitOK, "status")
		h.pass(5 * time.Minute)
		h.audit(clitest.ExitOK, "status")
		_, err := os.Stat("accepted")
		expect.Equal(h.t, "the accept file is missing", os.IsNotExist(err), true)
	})
}

// Anyone who can write the watch's state must not be able to choose what an operator accepts.
func TestStateCannotConfirmAcceptance(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		id := h.signLikeReplica()
		h.pass(4 * time.Minute)
		h.stopWatch()
		const state = "results/watch/state.json"
		h.writeFile(state, strings.ReplaceAll(string(testutil.ReadFile(h.t, state)), `"raised":true`, `"raised":true,"early":true`))

		clitest.WantContains(h.t, h.audit(clitest.ExitOK, "accept "+id+byAnn), "may still report: "+id)
	})
}

func TestAlarmEndsWithoutWritableAcceptFile(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.configure("accept: accepted", "accept: missing/accepted")
		id := h.signAs(administrator)
		h.pass(40 * time.Second)

		clitest.WantContains(h.t, h.audit(clitest.ExitFailed, "accept "+id+byAnn), "the alarms have ended", "add these lines")

		h.audit(clitest.ExitOK, "status")
	})
}

func TestUnknownIDEndsNoAlarm(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		id := h.signAs(administrator)
		h.pass(40 * time.Second)

		h.audit(clitest.ExitFailed, "accept typo "+id+byAnn)

		h.audit(clitest.ExitFound, "status")
	})
}

func TestBlindWatch(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(h *watchedHost, on bool)
		want  string
		more  time.Duration // for which the fault lasts after that
	}{
		"Vault's shipper":       {func(h *watchedHost, on bool) { h.vaultPaused = on }, "no line of Vault's log has arrived since", 0},
		"the replica's shipper": {func(h *watchedHost, on bool) { h.recordsPaused = on }, "lines have been missing since", 25 * time.Minute},
		"the watch": {func(h *watchedHost, on bool) {
			if h.stopWatch(); !on {
				h.startWatch()
			}
		}, "the watch has not run since", 0},
		"a file": {func(h *watchedHost, on bool) {
			const notALog = "logs/recent/20260301/vault.directory"
			h.must(os.RemoveAll(notALog))
			if on {
				h.must(os.Mkdir(notALog, 0o700))
			}
		}, "the watch's rounds fail", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withWatch(t, func(h *watchedHost) {
				c.fault(h, true)
				h.pass(5 * time.Minute)
				clitest.WantContains(h.t, h.audit(clitest.ExitFailed, "status"), "no alarms, but BLIND: "+c.want)
				h.pass(c.more)
				wantAbsent(h.t, h.output.String(), "ALARM")

				c.fault(h, false)
				h.pass(time.Minute + c.more/5)
				h.audit(clitest.ExitOK, "status")
			})
		})
	}
}

var holeID = regexp.MustCompile(`missing:\S+\d`)

func TestHoleStaysUntilAccepted(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.issue(200)
		h.vaultLog.Reset()
		h.pass(8 * time.Minute)

		h.audit(clitest.ExitOK, "accept "+holeID.FindString(h.audit(clitest.ExitFailed, "status"))+byAnn)

		h.pass(5 * time.Minute)
		h.audit(clitest.ExitOK, "status")
	})
}

func TestAcceptingHoleDoesNotCoverItsFuture(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.recordsPaused = true
		h.pass(6 * time.Minute)
		h.audit(clitest.ExitOK, "accept "+holeID.FindString(h.audit(clitest.ExitFailed, "status"))+byAnn)

		h.pass(5 * time.Minute)

		clitest.WantContains(h.t, h.audit(clitest.ExitFailed, "status"), "lines have been missing since")
	})
}

// takeVaultLines returns the lines that Vault's shipper has yet to send, which it then never does.
func (h *watchedHost) takeVaultLines() string {
	defer h.vaultLog.Reset()
	return h.vaultLog.String()
}

func TestWatchDespiteFaultyLogs(t *testing.T) {
	const today = "logs/recent/20260301/"
	for name, c := range map[string]struct {
		event    func(*watchedHost) (want string)
		wantCode int
	}{
		"one node's lines are late": {func(h *watchedHost) string {
			id, lines := h.signLikeReplica(), h.takeVaultLines()
			h.pass(3 * time.Minute)
			h.appendTo(today+"vault.standby", lines)
			return id
		}, clitest.ExitFound},
		"records are unreadable": {func(h *watchedHost) string {
			h.writeFile(today+"signet.other", "BZh\n")
			return h.signAs(administrator)
		}, clitest.ExitFound},
		"a line is damaged": {func(h *watchedHost) string {
			h.signAs(administrator)
			line, _, _ := strings.Cut(h.takeVaultLines(), "\n")
			h.appendTo(today+"vault.active", line[:len(line)*3/4]+"\n")
			return "damaged_log"
		}, clitest.ExitOK},
		"the sender once lost records": {func(h *watchedHost) string {
			h.recordsPaused = true
			h.pass(3 * time.Minute)
			h.records.Lines, h.recordsPaused = nil, false
			h.pass(50 * time.Minute)
			h.signWithHead("Zm9yZ2Vk", "forged", audit.FormatHead(audit.Hash{1}))
			return vaultlogtest.ID(h.requests)
		}, clitest.ExitFound},
	} {
		t.Run(name, func(t *testing.T) {
			withWatch(t, func(h *watchedHost) {
				want := c.event(h)
				h.pass(5 * time.Minute)
				clitest.WantContains(h.t, h.audit(c.wantCode, "status"), want)
			})
		})
	}
}

func TestWatchRereadsConfiguration(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.configure("  - {name: es}", "  - {name: es}\n  - {name: next, algorithm: RS256}")
		id := h.change("transit/keys/next/import")
		h.pass(40 * time.Second)

		out := h.audit(clitest.ExitFound, "status")
		clitest.WantContains(h.t, out, id)
		wantAbsent(h.t, out, "a possible copy")
	})
}

func TestWatchIgnoresWhatPrecedesIt(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.stopWatch()
		h.must(os.RemoveAll("results"))
		clitest.WantContains(h.t, h.audit(clitest.ExitFailed, "status"), "the watch has never run")

		h.signAs(administrator)
		h.pass(10 * time.Second)
		h.startWatch("--max-days", "3", "--all", "-o", "json") // the job's flags
		h.pass(time.Minute)
		h.audit(clitest.ExitOK, "status")

		h.configure("  since: 2026-03-01", "  since: 2026-03-02")
		h.signAs(administrator)
		h.pass(time.Minute)
		h.audit(clitest.ExitOK, "status")
	})
}

func TestWatchServesMetrics(t *testing.T) {
	c := newUncheckedDay(t)
	c.configure("  since: ", "  # since: ") // so that yesterday is open
	address := "127.0.0.1:" + testutil.FreePort(t)
	ctx, cancel := context.WithCancel(t.Context())
	code := make(chan int)
	go func() {
		code <- signet.Exec(ctx, []string{"audit", "watch", "--every", "20ms", "--listen", address}, io.Discard, io.Discard)
	}()
	defer func() {
		cancel()
		<-code
	}()
	await := func(series string) {
		t.Helper()
		testutil.PollUntil(t, time.Minute, series, func() bool { return strings.Contains(scrape(t, address), series) })
	}
	await(`signet_audit_open_days{misuse="false"} 1`)
	await("\nsignet_audit_watched_until_timestamp_seconds 1.")

	c.now = time.Now().UTC()
	c.signAs(administrator)
	c.ship()

	await(`signet_audit_alarms{kind="undeclared_signature",level="misuse",sender="ada from 10.0.0.7"} 1`)
}

// scrape returns the metrics at address, or "" if nothing listens there.
func scrape(t *testing.T, address string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return ""
	}
	defer response.Body.Close() //nolint:errcheck // the body was only read
	text, _ := io.ReadAll(response.Body)
	return string(text)
}
