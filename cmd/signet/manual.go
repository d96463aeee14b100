//go:build manual

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"signet/cmd/signet/internal/cli"
)

// init writes the man pages and shell completions to the directory named by the first
// command-line argument, and then exits. The directory has the same layout as /usr/share.
// If the argument is "-", init instead prints each command's help for manual.html.
//
// Only `make install` and `make manual` set the "manual" build tag. This keeps cobra/doc and
// its dependencies out of the production binary.
func init() {
	var err error
	if os.Args[1] == "-" {
		err = printHelp(newRootCommand())
	} else {
		err = writeManual(os.Args[1])
	}
	if err != nil {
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

// printHelp prints a Markdown section with the --help output of cmd, and one for each command
// below it.
func printHelp(cmd *cobra.Command) error {
	var help strings.Builder
	args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
	if code := cli.Run(context.Background(), newRootCommand(), args, &help, os.Stderr); code != 0 {
		return fmt.Errorf("%s --help exited with code %d", cmd.CommandPath(), code)
	}
	if _, err := fmt.Printf("### %s\n\n```text\n%s```\n\n", cmd.CommandPath(), &help); err != nil {
		return err
	}

	for _, child := range cmd.Commands() {
		if !child.IsAvailableCommand() {
			continue
		}
		if err := printHelp(child); err != nil {
			return err
		}
	}
	return nil
}
