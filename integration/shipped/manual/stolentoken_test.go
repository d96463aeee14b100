package manual

import (
	"fmt"
	"strings"
	"testing"

	"signet/integration/harness"
)

const stolenTokenSection = "Stolen token or compromised user account"

func TestStolenTokenRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	stolen, _ := in.host.StartSession(t, in.loginService, "user:alice")
	sid := fmt.Sprint(harness.Claims(t, stolen)["sid"])
	section := in.page.Section(t, stolenTokenSection)
	list, revoke, _ := strings.Cut(section.Commands(t), "\n")
	in.checkToken(t, stolen, "accepted")

	wantText(t, "the first list", in.term.run(t, list), sid)
	section.WantSamples(t, in.term.run(t, confirmed(revoke)))

	wantNoText(t, "the second list", in.term.run(t, list), sid)
	in.checkToken(t, stolen, "rejected")
	in.checkClients(t, section)
}
