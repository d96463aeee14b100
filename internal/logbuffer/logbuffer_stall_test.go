package logbuffer_test

import (
	"fmt"
	"io"
	"log/slog"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"signet/internal/logbuffer"
)

// A stalledReader is a recorder that blocks each write until it receives from resume.
type stalledReader struct {
	recorder

	resume chan struct{}
}

func newStalledReader() *stalledReader { return &stalledReader{resume: make(chan struct{})} }

func (r *stalledReader) Write(b []byte) (int, error) {
	<-r.resume
	return r.recorder.Write(b)
}

// A disk is a recorder that fails when it has no space left.
type disk struct {
	recorder

	spaceMu sync.Mutex
	space   int
}

func (d *disk) setSpace(n int) {
	d.spaceMu.Lock()
	defer d.spaceMu.Unlock()
	d.space = n
}

func (d *disk) Write(b []byte) (int, error) {
	d.spaceMu.Lock()
	defer d.spaceMu.Unlock()
	n, _ := d.recorder.Write(b[:min(len(b), d.space)])
	d.space -= n
	if n < len(b) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func (r *recorder) text() string { return strings.Join(r.writes(), "") }

// kibLine returns a line of 1 KiB that starts with kind and n.
func kibLine(kind string, n int) string { return fmt.Sprintf("%-1023s\n", fmt.Sprint(kind, " ", n)) }

// checkText checks that got consists of want and a single line that reports the dropped lines.
func checkText(t *testing.T, got, want string, dropped int) {
	t.Helper()
	report, ok := strings.CutPrefix(got, want)
	if !ok {
		t.Fatalf("got %d bytes (%.80q), want them to start with %d others (%.80q)", len(got), got, len(want), want)
	}
	wantReport := fmt.Sprintf(`"level":"WARN","msg":"log lines dropped","lines":%d,`, dropped)
	if strings.Count(report, "\n") != 1 || !strings.Contains(report, wantReport) {
		t.Errorf("got %.300q at the end, want one line with %s", report, wantReport)
	}
}

// While the reader is stalled, routine lines fill 4 MiB and other lines one more. The rest is
// dropped, and reported when the reader returns. A second stall finds the whole buffer free.
func TestStalledReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStalledReader()
		w := newWriter(r, maxWait)
		const routineRoom, otherRoom, excess = 4096, 1024, 7

		for stall := 1; stall <= 2; stall++ {
			var want strings.Builder
			for n := range routineRoom + excess {
				write(w, kibLine(routine, n))
				if n < routineRoom {
					want.WriteString(kibLine(routine, n))
				}
				synctest.Wait() // lines that are being written take room too
			}

			for n := range otherRoom + excess {
				_, _ = io.WriteString(w, kibLine("other", n))
				if n < otherRoom {
					want.WriteString(kibLine("other", n))
				}
			}

			if got, want := w.Dropped(), uint64(stall*2*excess); got != want {
				t.Errorf("stall %d: got %d dropped lines, want %d", stall, got, want)
			}

			close(r.resume)
			synctest.Wait()
			checkText(t, r.text(), want.String(), 2*excess)
			r.texts, r.resume = nil, make(chan struct{})
		}
	})
}

// The number is logged even if the dropped line was the last one.
func TestOversizedLineIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recorder
		write(newWriter(&r, maxWait), routine+strings.Repeat("x", 4<<20)+"\n")
		synctest.Wait()
		checkText(t, r.text(), "", 1)
	})
}

// The message, not the level, decides which records have a reserve.
func TestRequestsCannotDisplaceOtherRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStalledReader()
		w := newWriter(r, maxWait)
		handler := logbuffer.JSON(w, slog.LevelInfo)
		log := slog.New(handler).With("padding", strings.Repeat("x", 1000))
		for range 6000 {
			log.Warn("request")
		}
		log.Info("key rotated")
		close(r.resume)
		w.Flush(time.Second)
		if !strings.Contains(r.text(), "key rotated") {
			t.Error("the other record was dropped")
		}
		written := uint64(strings.Count(r.text(), `"msg":"request"`))
		if dropped := handler.Dropped(); dropped == 0 || written+dropped != 6000 {
			t.Errorf("got %d written and %d dropped requests, want 6000 in all, and some dropped", written, dropped)
		}
	})
}

// A reader that keeps up on average loses nothing, although it pauses for 200 ms at a time
// while 50,000 requests per second are logged.
func TestReaderThatKeepsUpLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read int
		w := newWriter(writerFunc(func(b []byte) (int, error) {
			if time.Now().Nanosecond() < 2e8 {
				time.Sleep(200 * time.Millisecond)
			}
			read += len(b)
			return len(b), nil
		}), maxWait)
		line := fmt.Sprintf("%-349s\n", routine)
		for range 3000 {
			for range 50 {
				write(w, line)
			}
			time.Sleep(time.Millisecond)
		}
		w.Flush(time.Second)
		if want := 3000 * 50 * len(line); read != want || w.Dropped() != 0 {
			t.Errorf("got %d bytes and %d dropped lines, want %d and 0", read, w.Dropped(), want)
		}
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestFlushWaitsForReaderUntilTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStalledReader()
		w := newWriter(r, time.Hour)
		checkFlushTakes := func(want time.Duration) {
			t.Helper()
			start := time.Now()
			w.Flush(3 * time.Second)
			if got := time.Since(start); got != want {
				t.Errorf("Flush took %v, want %v", got, want)
			}
		}
		checkFlushTakes(0)
		write(w, "a\n")
		checkFlushTakes(3 * time.Second)
		write(w, "b\n")
		time.AfterFunc(time.Second, func() { close(r.resume) })
		checkFlushTakes(time.Second)
		checkWrites(t, &r.recorder, "a\n", "b\n")
	})
}

// The reader needs far more than the timeout for the backlog. The slowest reader would begin a
// batch just before the cutoff, and finish it after the timeout.
func TestSlowReaderReceivesEndOfLog(t *testing.T) {
	for _, bytesPerSecond := range []time.Duration{100_000, 15_000} {
		t.Run(fmt.Sprintf("%d bytes per second", bytesPerSecond), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r recorder
				w := newWriter(writerFunc(func(b []byte) (int, error) {
					time.Sleep(time.Duration(len(b)) * time.Second / bytesPerSecond)
					return r.Write(b)
				}), maxWait)
				const requests = 4000

				for n := range requests {
					write(w, kibLine(routine, n))
					if n%100 == 99 {
						write(w, "warning\n")
					}
					synctest.Wait()
				}

				time.Sleep(time.Second)
				write(w, "stopped\n")
				w.Flush(3 * time.Second)
				got, reported := r.text(), 0
				for _, report := range regexp.MustCompile(`"lines":(\d+)`).FindAllStringSubmatch(got, -1) {
					n, _ := strconv.Atoi(report[1])
					reported += n
				}

				written, least := strings.Count(got, routine), int(bytesPerSecond)/1024
				if written < least || written+reported != requests {
					t.Errorf("got %d written and %d reported requests, want %d in all, and at least %d written", written, reported, requests, least)
				}
				if n := strings.Count(got, "warning\n"); n != requests/100 || !strings.Contains(got, "stopped\n") {
					t.Errorf("got %d warnings and %q at the end, want %d warnings and the last line", n, got[len(got)-300:], requests/100)
				}
				time.Sleep(time.Hour) // after a failure, drain is still running
			})
		})
	}
}

// At a high log level, no line may follow the ones that were lost.
func TestFlushRepeatsFailedReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d disk
		w := newWriter(&d, maxWait)
		write(w, "lost\n")
		synctest.Wait()
		d.setSpace(math.MaxInt)
		w.Flush(time.Second)
		checkText(t, d.text(), "", 1)
	})
}

// Lines that cannot be written count as dropped, even if the first reports fail too.
func TestFailedWritesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d disk
		w := newWriter(&d, maxWait)
		for range 3 {
			write(w, routine+"lost\n")
			write(w, routine+"lost\n")
			w.Flush(time.Second)
		}
		if got := w.Dropped(); got != 6 {
			t.Errorf("got %d dropped lines, want 6", got)
		}
		d.setSpace(math.MaxInt)
		write(w, routine+"written\n")
		w.Flush(time.Second)
		checkText(t, d.text(), routine+"written\n", 6)
	})
}

func TestPartlyWrittenLineIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := disk{space: len(routine + "first\nsec")}
		w := newWriter(&d, maxWait)
		write(w, routine+"first\n")
		write(w, "second\n")
		time.Sleep(time.Second)
		write(w, "third\n")
		d.setSpace(math.MaxInt)
		w.Flush(time.Second)
		if got, want := d.text(), routine+"first\nsecond\nthird\n"; got != want || w.Dropped() != 0 {
			t.Errorf("got %q and %d dropped lines, want %q and 0", got, w.Dropped(), want)
		}
	})
}
