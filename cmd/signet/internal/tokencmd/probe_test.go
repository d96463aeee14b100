package tokencmd

import (
	"encoding/pem"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/doctest"
)

// A startup probe that never passes keeps its pod from starting, so the manual must name each
// sidecar whose token the guide's probe rejects.
func TestSidecarProbePassesOrManualWarns(t *testing.T) {
	pod := doctest.Read(t, "docs/examples/kubernetes/sidecar.yaml").Text
	probe := regexp.MustCompile(`command: \[/signet, token, check, (.*)\]`).FindStringSubmatch(pod)
	if probe == nil {
		t.Fatalf("the pod has no probe that runs signet token check:\n%s", pod)
	}
	limits := doctest.Read(t, "docs/reference/helm.md").Section(t, "Limits of the token sidecar").Text

	f := newCheckFixture(t)
	plain := f.sign("ES256", nil)
	thirdParty := f.vault.Compact("EdDSA", 1, `{"alg":"EdDSA","typ":"JWT"}`, payloadWith(claims{"iss": "shop"}))
	for name, c := range map[string]struct {
		token   string
		routes  handlers
		omitCA  bool
		code    int
		warning string
	}{
		"plain":           {token: plain},
		"private CA":      {token: plain, omitCA: true, code: clitest.ExitFailed, warning: "`--ca-cert`"},
		"third-party JWT": {token: thirdParty, code: clitest.ExitFound, warning: "`--jwt`"},
		"bound":           {token: f.sign("ES256", claims{"cnf": claims{"x5t#S256": "c"}}), code: clitest.ExitFailed, warning: "bound token"},
		"blocked path":    {token: plain, routes: handlers{verifyPath: http.NotFoundHandler()}, code: clitest.ExitFailed, warning: "blocks that path"},
	} {
		t.Run(name, func(t *testing.T) {
			server := f.server(t, c.routes)
			server.StartTLS()
			args := strings.Split(doctest.Replace(t, "the probe", probe[1], "/run/orders/token", "-", "https://tokens.example.com", checkIssuer), ", ")
			args = append(args, "--url", server.URL)
			if !c.omitCA {
				ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
				args = append(args, "--ca-cert", testutil.TempFile(t, "ca.pem", ca))
			}
			runCheck(t, c.code, c.token, args...)
			clitest.WantContains(t, limits, c.warning)
		})
	}
}
