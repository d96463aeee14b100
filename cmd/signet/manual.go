//go:build manual

package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra/doc"
)

// init writes the man pages and shell completions to the directory named by the first
// command-line argument, and then exits. The directory has the same layout as /usr/share.
//
// Only `make install` sets the "manual" build tag. This keeps cobra/doc and its
// dependencies out of the production binary.
func init() {
	if err := writeManual(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "signet:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func writeManual(share string) error {
	root := newRootCommand()
	root.DisableAutoGenTag = true
	writers := map[string]func(path string) error{ // keyed by path relative to the share directory
		"man/man1/signet.1": func(path string) error {
			return doc.GenManTree(root, &doc.GenManHeader{Source: "signet " + version, Manual: "Signet"}, filepath.Dir(path))
		},
		"bash-completion/completions/signet":    func(path string) error { return root.GenBashCompletionFileV2(path, true) },
		"fish/vendor_completions.d/signet.fish": func(path string) error { return root.GenFishCompletionFile(path, true) },
		"zsh/site-functions/_signet":            root.GenZshCompletionFile,
	}
	for path, write := range writers {
		path = filepath.Join(share, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // G301: man pages are world-readable
			return err
		}
		if err := write(path); err != nil {
			return err
		}
	}
	return nil
}
