package harness

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// AwaitCheck runs `signet check` with the given flags until the space-separated items all have
// the given result. It returns the exit code and the details of those items. It retries
// because a replica notices changes in the background.
func (c Command) AwaitCheck(t testing.TB, items, result string, flags ...string) (exitCode int, details string) {
	t.Helper()
	var last Result
	var done bool
	defer func() {
		if !done {
			t.Log(last.Output())
		}
	}()
	Eventually(t, time.Minute, items+": "+result, func() bool {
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
		missing := len(strings.Fields(items))
		for _, item := range out.Items {
			if item.Result == result && strings.Contains(" "+items+" ", " "+item.Name+" ") {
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
