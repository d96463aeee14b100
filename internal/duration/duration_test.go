package duration_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"signet/internal/duration"
)

const day = 24 * time.Hour

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"0":                          0,
		"0d":                         0,
		"500ms":                      500 * time.Millisecond,
		"1.5h":                       90 * time.Minute,
		"90d":                        90 * day,
		"010d":                       10 * day,
		"+1d":                        day,
		"1d12h30m":                   day + 12*time.Hour + 30*time.Minute,
		"-1d12h":                     -36 * time.Hour,
		"106751d23h47m16.854775807s": math.MaxInt64,
	} {
		if got, err := duration.Parse(text); err != nil || got != want {
			t.Errorf("Parse(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestParseRejects(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "90", "d", "1D", "1 d", "1d ", "1d\n", "1days", "1w", "1.5d", "1d0", "1d12", "1d1d", "1d-1h", "1h1d", "--1d",
		// These overflow.
		"106752d", "-106752d", "213504d", "99999999999999999999d", "106751d23h47m16.854775808s", "1d2562047h", "1d9999999h",
	} {
		if got, err := duration.Parse(text); err == nil {
			t.Errorf("Parse(%q) = %v, want an error", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"90d", "-1d12h", "1h30m", "1.5s", "60m", "106751d24h", "1d0", "1d1µs"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := duration.Parse(text)
		if want, wantErr := time.ParseDuration(text); !strings.Contains(text, "d") && (got != want || (err == nil) != (wantErr == nil)) {
			t.Fatalf("got %v, %v; want %v, %v as from time.ParseDuration", got, err, want, wantErr)
		}
		if err != nil {
			return
		}
		if strings.Contains(text, "d") && got != 0 && (got < 0) != strings.HasPrefix(text, "-") {
			t.Errorf("got %v, which has the wrong sign", got)
		}
		if again, err := time.ParseDuration(duration.Format(got)); err != nil || again != got {
			t.Errorf("time.ParseDuration(%q) = %v, %v; want %v", duration.Format(got), again, err, got)
		}
	})
}

func TestFormats(t *testing.T) {
	t.Parallel()
	type formats struct{ exact, short string }
	for d, want := range map[time.Duration]formats{
		0:                                  {"0s", "0s"},
		time.Second:                        {"1s", "1s"},
		1200 * time.Millisecond:            {"1.2s", "1s"},
		-time.Minute:                       {"-1m", "-1m"},
		90 * time.Second:                   {"1m30s", "1m30s"},
		170 * time.Second:                  {"2m50s", "2m50s"},
		10 * time.Minute:                   {"10m", "10m"},
		time.Hour + time.Second:            {"1h0m1s", "1h"},
		4*time.Hour - time.Minute:          {"3h59m", "3h59m"},
		4*time.Hour + time.Minute:          {"4h1m", "4h1m"},
		day + time.Minute:                  {"24h1m", "1d"},
		71 * time.Hour:                     {"71h", "2d23h"},
		12*day + 3*time.Hour + time.Minute: {"291h1m", "12d3h"},
		1000 * day:                         {"24000h", "1000d"},
	} {
		if got := (formats{duration.Format(d), duration.Short(d)}); got != want {
			t.Errorf("%v: got %+v, want %+v", d, got, want)
		}
	}
}
