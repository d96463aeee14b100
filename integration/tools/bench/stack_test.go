package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

// If bin/devstack is missing, startStack must return an error that explains how to build
// it, and must not leave any files behind.
func TestStartWithoutDevstack(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	if _, err := startStack(t.Context(), io.Discard); err == nil || !strings.Contains(err.Error(), "make bench") {
		t.Errorf("got error %v, want it to mention make bench", err)
	}
	entries, err := os.ReadDir(tmp)
	if err != nil {
		t.Fatal(err)
	}
	if len(entries) > 0 {
		t.Errorf("files left behind: %v", entries)
	}
}
