package status_test

import (
	"regexp"
	"testing"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
)

// timelineLabel captures the name of a timeline's row, or the label of one of its bars.
var timelineLabel = regexp.MustCompile(`>(Version [^<]*|published|active|retiring|retired)</text>`)

func TestTimelineLabelsCurrentStates(t *testing.T) {
	revoked := func(now time.Time) replica {
		r := steadyState(now)
		r.Rings[0].Versions[0].State = lifecycle.Revoked
		return r
	}
	restored := func(now time.Time) replica {
		r := steadyState(now)
		lost := vaultkeys.VersionState{Version: lifecycle.Version{Number: 5}, KID: kid(5), State: lifecycle.Missing}
		r.Rings[0].Versions = append(r.Rings[0].Versions, lost)
		return r
	}

	for name, c := range map[string]struct {
		state func(time.Time) replica
		want  []string
	}{
		"steady":    {steadyState, []string{"Version 4: active", "active", "Version 5: planned"}},
		"rotated":   {duringRotation, []string{"Version 4: active", "active", "Version 5: published", "Version 6: planned"}},
		"activated": {withRetiringVersion, []string{"Version 4: retiring", "Version 5: active", "active", "Version 6: planned"}},
		"restored":  {restored, []string{"Version 4: active", "active", "Version 5: planned"}},
		"revoked":   {revoked, []string{"Version 4: revoked", "Version 5: planned"}},
	} {
		t.Run(name, func(t *testing.T) {
			page := render(t, func(now time.Time) replica {
				r := c.state(now)
				r.Rings = r.Rings[:1]
				return r
			})

			var labels []string
			for _, match := range timelineLabel.FindAllSubmatch(page, -1) {
				labels = append(labels, string(match[1]))
			}
			expect.Equal(t, "labels", labels, c.want)
		})
	}
}
