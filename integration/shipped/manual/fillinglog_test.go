package manual

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

func TestFillingLogRunbookFindsClient(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "jq", "jq")
	in := newIncident(t, false)
	runbook := doctest.Read(t, "docs/operate/alerts.md").Section(t, "SignetRevocationLogFilling")

	in.host.Post(t, "/oauth2/revoke", in.Demo, url.Values{"token": {in.host.ClientCredentials(t, in.Demo)}}).Want(t, http.StatusOK)
	for range 5 {
		in.host.Request(t, http.MethodDelete, "/v1/sessions?subject=user:alice", in.loginService).Want(t, http.StatusOK)
	}
	in.host.Stop(t) // which flushes the records and the log
	in.write(t, "signet.log", in.host.Log())

	first := regexp.MustCompile(`^ *5 ` + in.loginService.ID + `\b.*\n *1 ` + in.Demo.ID + `\b`)
	for _, command := range []string{
		runbook.BlockWith(t, "tail", "/var/log/signet/issuance.jsonl", in.Records(0)),
		runbook.BlockWith(t, "journalctl", "journalctl -u signet -o cat -n 100000", "cat signet.log"),
	} {
		if out := in.term.run(t, command); !first.MatchString(out) {
			t.Errorf("%s does not list the looping client first:\n%s", command, out)
		}
	}
}

func TestMovingLogKeepsRevocationsThatRedisHadLost(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "jq", "jq")
	in := newIncident(t, false)
	_, session := in.host.StartSession(t, in.loginService, "user:alice")
	revoked := in.host.ClientCredentials(t, in.Demo)
	in.host.Post(t, "/oauth2/revoke", in.Demo, url.Values{"token": {revoked}}).Want(t, http.StatusOK)
	procedure := doctest.Read(t, "docs/operate/revocations.md").Section(t, "Move the log")
	in.restartAndAwaitCopy(t, procedure) // or the copy of the new entry could repair the loss
	jti, _ := harness.Claims(t, revoked)["jti"].(string)
	expect.Equal(t, "lost revocations", in.Redis.Client.Del(t.Context(), "signet:jti:"+jti).Val(), 1)

	logOut := func() harness.Response {
		return in.host.WithoutRetries().Request(t, http.MethodDelete, "/v1/sessions?subject=user:bob", in.loginService)
	}
	skip := func(doctest.Page) {}
	procedure.Follow(t,
		func(step doctest.Page) { in.restartAndAwaitCopy(t, step) },
		skip, // the root token needs no policy
		func(doctest.Page) {
			in.reconfigure(t, func(config string) string {
				return strings.Replace(config, "\nvault:\n", "\nvault:\n  revocation_log: signet-revocations/data/moved\n", 1)
			})
		},
		func(step doctest.Page) {
			in.term.run(t, step.Inline(t, "^signet vault init")[0])
			logOut().Want(t, http.StatusServiceUnavailable)
			session = in.host.Refresh(t, in.loginService, session).Want(t, http.StatusOK).String(t, "refresh_token")
		},
		func(doctest.Page) { in.Restart(t, in.host) },
		skip, // the backup
		func(doctest.Page) {
			logOut().Want(t, http.StatusOK)
			deletion := doctest.Read(t, "docs/operate/removal.md").Section(t, "Delete only a revocation log").Commands(t)
			left := in.term.run(t, "MOUNT=signet-revocations DIRECTORY=log\n"+deletion+"\nvault list -format=json signet-revocations/metadata")
			expect.Equal(t, "directories that are left", strings.TrimSpace(left[strings.LastIndex(left, "["):]), `["moved/"]`)
		},
	)

	logOut().Want(t, http.StatusOK)
	in.host.Refresh(t, in.loginService, session).Want(t, http.StatusOK)
	expect.Equal(t, "the revoked token is active", in.host.Active(t, in.Demo, revoked), false)
}
