package servecmd

import (
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/admin/checklist"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

func TestCheckListsReplicasOnAnyHost(t *testing.T) {
	t.Parallel()
	const clientsFile = "clients: [{id: orders}]"
	for name, c := range map[string]struct {
		files                    map[string]string
		wantConfig, wantBackends checklist.Result
	}{
		"replica's host":      {map[string]string{"token": "any", "clients.yaml": clientsFile}, checklist.OK, checklist.OK},
		"no clients files":    {map[string]string{"token": "any"}, checklist.ToDo, checklist.OK},
		"copy of signet.yaml": {map[string]string{}, checklist.ToDo, checklist.NotChecked},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redis, closed := miniredis.RunT(t), clitest.ClosedAddr(t)
			_, vault := clitest.FakeTransit(t)
			c.files["signet.yaml"] = "issuer: http://" + closed + "\nops: {address: '" + closed + "'}\nrings: [{name: signet-es256}]\n" +
				"vault: {address: '" + vault + "', insecure: true, auth: {method: token, token: {file: token}}}\n" +
				"redis: {addresses: ['" + redis.Addr() + "'], insecure: true}\n"
			clitest.NewReplica(t, redis, "web-1")(clientsFile)

			stdout, _ := clitest.New(NewCheck).Run(t, clitest.ExitFound, "check", "-o", "json", "--config", clitest.WriteConfig(t, c.files))

			results := checkResults(t, stdout)
			clitest.WantContains(t, stdout, "web-1 runs 1.0 with 1 client")
			expect.Equal(t, "replicas", results["replicas"], checklist.OK)
			expect.Equal(t, "config", results["config"], c.wantConfig)
			expect.Equal(t, "backend-tls", results["backend-tls"], c.wantBackends)
		})
	}
}
