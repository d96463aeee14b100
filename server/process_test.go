package server

import (
	"runtime"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// TestBuildInfo checks the metric by which monitoring sees which versions run.
func TestBuildInfo(t *testing.T) {
	t.Parallel()
	const help = "# HELP signet_build_info Always 1. The labels say which Signet this is, and which Go has built it.\n# TYPE signet_build_info gauge\n"
	want := help + `signet_build_info{goversion="` + runtime.Version() + `",revision="",version="dev"} 1` + "\n"
	if err := testutil.GatherAndCompare(newMetrics("dev"), strings.NewReader(want), "signet_build_info"); err != nil {
		t.Error(err)
	}
}
