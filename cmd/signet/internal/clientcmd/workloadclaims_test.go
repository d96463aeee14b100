package clientcmd

import (
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestCommandsShowSourceOfWorkloadClaims(t *testing.T) {
	t.Parallel()
	const file = "clients/pods.yaml"
	base := newTree(t).with(file, `clients:
  - id: pods
    assertions: [{issuer: cluster, subject: pod}]
    workload_claims: {pod: {namespace: team}}
    grants: [client_credentials]
    audiences: [mail]
`)
	before, after := base.write(t), base.edit(t, file, "namespace:", "name:").write(t)
	const source = "team is copied from the workload's pod "
	for name, c := range map[string]struct{ args, want []string }{
		"show":   {[]string{"pods", "--config", before}, []string{source + "> namespace"}},
		"access": {[]string{"--config", before, "-o", "json"}, []string{source}},
		"diff":   {[]string{before, after}, []string{source + "> namespace\n", source + "> name\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			got, _ := signet.Run(t, clitest.ExitOK, append([]string{"client", name}, c.args...)...)
			clitest.WantContains(t, got, c.want...)
		})
	}
}
