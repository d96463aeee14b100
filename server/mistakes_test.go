package server

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

func TestClientMistakes(t *testing.T) {
	t.Parallel()
	wrongTTL := finding.Finding{Where: "clients[shop].ttl", Line: 7, Problem: "is no duration"}
	refused := []error{
		strictyaml.NewError("/etc/signet/clients/shop.yaml", []finding.Finding{wrongTTL, wrongTTL}),
		&fs.PathError{Op: "open", Path: "/etc/signet/clients/b\xe4nk.yaml", Err: fs.ErrPermission},
	}
	mistakes := clientMistakes(func() []error { return refused })
	const want = `# HELP signet_clients_mistake_info 1 for each of the first mistakes in the clients' files. The label has file, line and client.
# TYPE signet_clients_mistake_info gauge
signet_clients_mistake_info{place="b?nk.yaml"} 1
signet_clients_mistake_info{place="shop.yaml:7: clients[shop].ttl"} 1
`
	if err := testutil.CollectAndCompare(mistakes, strings.NewReader(want)); err != nil {
		t.Error(err)
	}
	for range maxMistakes {
		refused = append(refused, fs.ErrInvalid)
	}
	if got := len(mistakes.first()); got != maxMistakes {
		t.Errorf("%d mistakes are shown, want %d", got, maxMistakes)
	}
}
