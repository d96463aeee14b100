package docs_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"signet/config"
	"signet/internal/duration"
	"signet/vaultkeys/lifecycle"
)

// TestRotationTimeline checks the table in operate/keys.md and the labels in key-rotation.svg
// against the times that package lifecycle gives for the default settings.
func TestRotationTimeline(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/operate/keys.md")
	if err != nil {
		t.Fatal(err)
	}
	svg, err := os.ReadFile("../../../docs/key-rotation.svg")
	if err != nil {
		t.Fatal(err)
	}

	// Version 2 has just been created.
	rotated := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	ring := lifecycle.RingState{
		Ring: lifecycle.Ring{Latest: 2, Versions: []lifecycle.Version{
			{Number: 1, CreatedAt: rotated.AddDate(0, -1, 0)},
			{Number: 2, CreatedAt: rotated},
		}},
		Policy: lifecycle.Policy{
			PublishDelay: config.DefaultPublishDelay, MaxTTL: config.DefaultMaxTTL, RetireMargin: config.DefaultRetireMargin,
			RefreshInterval: config.DefaultRefreshInterval, ClockSkew: config.DefaultClockSkew,
		},
		Now: rotated,
	}
	deactivated, _ := ring.DeactivationDue(2)
	retired := ring.RetiresAt(1).At
	// In the worst case, a replica reads the ring just before a change, and a verifier
	// fetches the JWKS just before that replica's next read.
	const cached = config.DefaultRefreshInterval + config.DefaultJWKSMaxAge + config.DefaultStaleIfError
	steps := []time.Time{
		rotated, rotated.Add(cached), ring.SignsFrom(2).At,
		deactivated, deactivated.Add(ring.Policy.MaxTTL), retired, retired.Add(cached),
	}
	for i, step := range steps {
		text := "0"
		if offset := step.Sub(rotated); offset != 0 {
			text = "+" + duration.Format(offset)
		}
		if row := fmt.Sprintf("\n| %d | %s | ", i+1, text); !strings.Contains(string(page), row) {
			t.Errorf("operate/keys.md has no row %q", row)
		}
		// The SVG encodes plus signs as &#43;.
		if label := ">" + strings.ReplaceAll(text, "+", "&#43;") + "<"; !strings.Contains(string(svg), label) {
			t.Errorf("key-rotation.svg has no label %q", label)
		}
	}
}
