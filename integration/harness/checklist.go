package harness

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// AwaitCheck runs `signet check` with the given flags until the space-separated items all have
// the given result. It returns the exit code and the details of those items. It retries
// because a replica notices changes in the background.
func (c Command) AwaitCheck(t testing.TB, items, result string, flags ...string) (exitCode int, details string) {
	t.Helper()
	return c.AwaitResults(t, map[string]string{result: items}, flags...)
}

// AwaitResults is like AwaitCheck, but want maps several results to their items. One run can then
// confirm them all, which is cheaper because each run sends many requests to Vault.
func (c Command) AwaitResults(t testing.TB, want map[string]string, flags ...string) (exitCode int, details string) {
	t.Helper()
	var last Result
	var done bool
	defer func() {
		if !done {
			t.Log(last.Output())
		}
	}()
	Eventually(t, time.Minute, fmt.Sprint(want), func() bool {
		last, details = c.Run(t, append([]string{"check", "-o", "json"}, flags...)...), ""
		var out struct {
			Items []struct {
				Name, Result string
				Details      []struct{ Found, Remedy string }
			}
		}
		if err := json.Unmarshal([]byte(last.Stdout), &out); err != nil {
			t.Fatal(err)
		}
		var texts []string
		missing := 0
		for _, items := range want {
			missing += len(strings.Fields(items))
		}
		for _, item := range out.Items {
			if slices.Contains(strings.Fields(want[item.Result]), item.Name) {
				missing--
				for _, d := range item.Details {
					texts = append(texts, d.Found, d.Remedy)
				}
			}
		}
		details, done = strings.Join(texts, "\n"), missing == 0
		return done
	})
	return last.Code, details
}
