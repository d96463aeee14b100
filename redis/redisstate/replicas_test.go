package redisstate_test

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/clients"
	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

func newReport(name, settings string) redisstate.Report {
	return redisstate.Report{
		Name:     name,
		Host:     "host",
		PID:      1,
		Version:  "1.2.3",
		Issuer:   "https://tokens.example.com",
		Rings:    map[string][]string{"es": {kidOf("es")}},
		MACKey:   "signet-refresh",
		Profiles: map[string]redisstate.ProfileKey{"github": {Key: "app", Version: 2, KID: kidOf("app")}},
		Clients:  map[string]clients.Digest{"orders": {Settings: settings, Files: "files"}},
		Roster:   clients.Roster{"orders": {Patterns: []string{"user:*"}, Prefixes: []string{"okta:"}, Exchanges: true}},
	}
}

func storeReport(t *testing.T, reporter *redisstate.Reporter, report redisstate.Report) {
	t.Helper()
	if err := reporter.Store(t.Context(), report); err != nil {
		t.Fatal(err)
	}
}

// readReports returns the reports without their ages.
func readReports(t *testing.T, replicas *redisstate.Replicas) (reports []redisstate.Report, complete bool) {
	t.Helper()
	reports, complete, err := replicas.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i := range reports {
		reports[i].Age = 0
	}
	return reports, complete
}

func TestReportsAreStored(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(t *testing.T) redisconn.Config{
		"miniredis": func(t *testing.T) redisconn.Config {
			return redisconn.Config{Addresses: []string{miniredis.RunT(t).Addr()}}
		},
		"full Redis": func(t *testing.T) redisconn.Config {
			return redisconn.Config{Addresses: []string{redistest.Start(t, "--maxmemory", "1", "--maxmemory-policy", "noeviction")}}
		},
		"ACL of the previous release": func(t *testing.T) redisconn.Config {
			rule := strings.Split(doctest.Read(t, "integration/core/redis/testdata/released/users.acl").Text, "\n")[1]
			acl := "user default on nopass " + rule[strings.Index(rule, "~"):]
			return redisconn.Config{Addresses: []string{redistest.Start(t, "--aclfile", testutil.TempFile(t, "users.acl", acl))}}
		},
		"cluster": func(t *testing.T) redisconn.Config {
			cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
			return redisconn.Config{Addresses: []string{cluster.Masters[0].Addr}, Cluster: true}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			replicas := stateOf(open(t, connect(t))).Replicas
			first, namesake := newReport("a", "new"), newReport("a", "old")
			namesake.PID = 2

			reporter := replicas.Reporter()
			storeReport(t, reporter, newReport("a", "old"))
			storeReport(t, reporter, first)
			storeReport(t, replicas.Reporter(), namesake)

			got, _ := readReports(t, replicas)
			expect.Equal(t, "reports", got, []redisstate.Report{first, namesake})
		})
	}
}

// A reportFixture is a Redis whose clock the test advances.
type reportFixture struct {
	*miniredis.Miniredis

	now      time.Time
	replicas *redisstate.Replicas
}

func newReportFixture(t *testing.T) *reportFixture {
	t.Helper()
	f := &reportFixture{Miniredis: miniredis.RunT(t), now: time.UnixMilli(1_800_000_000_007)}
	f.replicas = stateOf(open(t, redisconn.Config{Addresses: []string{f.Addr()}})).Replicas
	f.advance(0)
	return f
}

func (f *reportFixture) advance(d time.Duration) {
	f.now = f.now.Add(d)
	f.SetTime(f.now)
	f.FastForward(d)
}

func TestSilentReportEnds(t *testing.T) {
	t.Parallel()
	f := newReportFixture(t)
	running := f.replicas.Reporter()
	storeReport(t, f.replicas.Reporter(), newReport("silent", "old"))

	f.advance(time.Minute - time.Second)
	storeReport(t, running, newReport("running", "new"))
	got, _ := readReports(t, f.replicas)
	expect.Equal(t, "reports within a minute", got, []redisstate.Report{newReport("running", "new"), newReport("silent", "old")})

	f.advance(time.Second)
	got, _ = readReports(t, f.replicas)
	expect.Equal(t, "reports after a minute", got, []redisstate.Report{newReport("running", "new")})

	storeReport(t, running, newReport("running", "new"))
	fields, _ := f.HKeys("signet:seen:replicas")
	expect.Equal(t, "fields, including since and last", len(fields), 3)

	f.advance(2 * time.Minute)
	expect.Equal(t, "keys after all have gone silent", len(f.Keys()), 0)
}

func TestReportsAreCompleteAfterARound(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*reportFixture){
		"loss of data": func(f *reportFixture) { f.FlushAll() },
		"outage":       func(f *reportFixture) { f.advance(50 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newReportFixture(t)
			reporter := f.replicas.Reporter()
			wantComplete := func(when string, want bool) {
				t.Helper()
				_, complete := readReports(t, f.replicas)
				expect.Equal(t, "complete "+when, complete, want)
			}
			storeReport(t, reporter, newReport("a", "new"))
			f.advance(redisstate.ReportRound)
			wantComplete("at first", true)

			interrupt(f)
			wantComplete("before the next report", false)
			storeReport(t, reporter, newReport("a", "new"))
			wantComplete("after the next report", false)

			f.advance(redisstate.ReportRound)
			wantComplete("a round later", true)
			got, _ := readReports(t, f.replicas)
			expect.Equal(t, "reports", got, []redisstate.Report{newReport("a", "new")})
		})
	}
}

func TestDamagedReportStillCounts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, want string }{
		"not JSON":        {"{", "ID"},
		"wrong type":      {`{"name":"a","rings":1}`, "ID"},
		"missing clients": {`{"name":"a","clients":"0"}`, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newReportFixture(t)
			f.HSet("signet:seen:replicas", "ID", strconv.FormatInt(f.now.UnixMilli(), 10)+" "+c.text)

			got, _ := readReports(t, f.replicas)

			expect.Equal(t, "reports", got, []redisstate.Report{{Name: c.want}})
		})
	}
}

func TestUnchangedClientsAreNotSentAgain(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{redistest.Start(t)}})
	reporter, report := stateOf(client).Replicas.Reporter(), newReport("a", "new")
	for i := range 5000 {
		report.Clients["client-"+strconv.Itoa(i)] = clients.Digest{Settings: "0123456789ab"}
	}
	storeReport(t, reporter, report)

	before := receivedBytes(t, client)
	storeReport(t, reporter, report)

	if sent := receivedBytes(t, client) - before; sent > 1000 {
		t.Errorf("a report took %d bytes, want at most 1000", sent)
	}
}

func receivedBytes(t *testing.T, client redis.UniversalClient) int {
	t.Helper()
	_, rest, _ := strings.Cut(client.Info(t.Context(), "stats").Val(), "total_net_input_bytes:")
	number, _, _ := strings.Cut(rest, "\r")
	n, err := strconv.Atoi(number)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestReportsAreReadFromReadOnlyRedis(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{redistest.Start(t)}})
	replicas := stateOf(client).Replicas
	storeReport(t, replicas.Reporter(), newReport("a", "new"))
	if err := client.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err(); err != nil {
		t.Fatal(err)
	}

	if err := replicas.Reporter().Store(t.Context(), newReport("b", "new")); err == nil {
		t.Error("storing a report succeeded")
	}
	got, _ := readReports(t, replicas)
	expect.Equal(t, "reports", got, []redisstate.Report{newReport("a", "new")})
}

func TestReporterFollowsItsProcess(t *testing.T) {
	t.Parallel()
	f := newReportFixture(t)
	var reports atomic.Int32
	current := func() redisstate.Report { return newReport("a", strconv.Itoa(int(reports.Add(1)))) }
	ctx, stop := context.WithCancel(t.Context())
	changed, done := make(chan struct{}), make(chan error)
	go func() { done <- f.replicas.Reporter().Run(ctx, current, changed) }()

	changed <- struct{}{}
	changed <- struct{}{} // received once the report of the first change is stored
	got, _ := readReports(t, f.replicas)
	if len(got) != 1 || got[0].Clients["orders"].Settings == "1" {
		t.Errorf("got %+v, want one report that follows the change", got)
	}

	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	got, _ = readReports(t, f.replicas)
	expect.Equal(t, "reports after the stop", len(got), 0)
}
