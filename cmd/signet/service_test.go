package main

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/testutil/filetest"
)

// TestClientsFingerprint runs two replicas with the same clients, and compares their metrics
// signet_clients_fingerprint. At first the metrics must be the same. After a change of the first
// replica's clients file they must differ. After the same change at the second replica they must be
// the same again.
func TestClientsFingerprint(t *testing.T) {
	t.Parallel()
	_, vault := fakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	paths := []string{writeConfig(t, files), writeConfig(t, files)}
	replicas := []*runningReplica{startServe(t, paths[0], secret), startServe(t, paths[1], secret)}
	for _, r := range replicas {
		r.waitListening()
	}
	line := regexp.MustCompile("(?m)^signet_clients_fingerprint [1-9].*$")
	same := func() bool {
		a := line.FindString(replicas[0].page("/metrics"))
		b := line.FindString(replicas[1].page("/metrics"))
		return a != "" && a == b
	}
	if !same() {
		t.Error("the fingerprints of the same clients differ")
	}
	removeClients := func(i int) {
		t.Helper()
		filetest.Write(t, filepath.Join(filepath.Dir(paths[i]), "clients.yaml"), "clients: []\n")
	}
	removeClients(0)
	replicas[0].waitUntil("the fingerprints differ", func() bool { return !same() })
	removeClients(1)
	replicas[1].waitUntil("the fingerprints are the same", same)
}
