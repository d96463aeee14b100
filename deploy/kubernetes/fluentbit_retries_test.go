package main

import (
	"testing"

	core "k8s.io/api/core/v1"
)

func TestShippersRetryWithinDescriptorLimit(t *testing.T) {
	const (
		// These three are constants of Fluent Bit 5.1.1.
		frame      = 10    // seconds before its retry in which a chunk holds a descriptor
		maxRetried = 16384 // chunks
		maxOpen    = 128   // chunks, each with a file and a connection

		limit, otherFiles = 1024, 150
		outage, pods      = 22 * 3600, 2 // from docs/audit/shipping.md
	)
	all := exampleObjects(t)
	for _, name := range []string{"ship-signet", "ship-vault"} {
		t.Run(name, func(t *testing.T) {
			config := parseYAML[fluentBitConfig](t, find[*core.ConfigMap](t, all, name).Data["fluent-bit.yaml"])
			seconds := func(setting string) float64 {
				value, ok := config.Service[setting].(float64)
				if !ok {
					t.Fatalf("%s is not set to a number", setting)
				}
				return value
			}
			if seconds("scheduler.base") < frame {
				t.Error("a retry can need a descriptor immediately, and its chunk is deleted if none is free")
			}
			chunks := pods * outage / seconds("flush")
			meanWait := (seconds("scheduler.base") + seconds("scheduler.cap")) / 2
			if descriptors := chunks*frame/meanWait + 2*maxOpen + otherFiles; chunks > maxRetried || descriptors > limit {
				t.Errorf("got %.0f chunks and %.0f descriptors, want at most %d and %d", chunks, descriptors, maxRetried, limit)
			}
			if config.Pipeline.Outputs[0]["compress"] != "gzip" {
				t.Error("an uncompressed backlog can overload the collector")
			}
		})
	}
}
