package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"signet/devstack/vaultserver"
)

const usage = `usage: devstack [run] [-data DIR] [-algorithm ALG | -algorithms LIST] [-rsa-bits N] [-no-watch] [-signet PATH]
       devstack server -dev [-dev-no-store-token] [-dev-root-token-id ID] [-dev-listen-address ADDR] [-storage DIR [-raft]] [-log-level LEVEL]
       devstack redis [-addr ADDR]

Run a command with -h to list its flags.
`

// errUsage indicates a usage error, which makes the program exit with code 2.
var errUsage = errors.New("usage")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second Ctrl-C kills the program and its children
	code := exitCode(run(ctx, os.Args[1:], os.Stdout, os.Stderr), os.Stderr)
	stop()
	os.Exit(code)
}

// run dispatches to the subcommand in args, which defaults to "run".
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	// Accept both `vault server -dev` and `server -dev`, as the entrypoint of the
	// hashicorp/vault image does.
	if len(args) > 0 && args[0] == "vault" {
		args = args[1:]
	}
	command := "run"
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		command = args[0]
		args = args[1:]
	}
	switch command {
	case "run":
		return runStack(ctx, args, stdout, stderr)
	case "server":
		return runVault(ctx, args, stdout, stderr)
	case "redis":
		return runRedis(ctx, args, stdout, stderr)
	case "plugin": // invoked by Vault; see sys/plugins/catalog
		return vaultserver.ServePlugin(strings.Join(args, ""))
	default:
		return fmt.Errorf("%w: unknown command %q\n%s", errUsage, command, usage)
	}
}

// exitCode prints err and returns an exit code, following signet's convention: 0 for
// success, 1 for failure and 2 for a usage error.
func exitCode(err error, stderr io.Writer) int {
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errUsage):
		_, _ = fmt.Fprintln(stderr, err)
		return 2
	default:
		_, _ = fmt.Fprintln(stderr, "devstack:", err)
		return 1
	}
}

// parseFlags parses args. It rejects positional arguments, because they may be flags that
// were typed without a dash.
func parseFlags(flags *flag.FlagSet, args []string) error {
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return err
		}
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("%w: unexpected argument %q", errUsage, flags.Arg(0))
	}
	return nil
}
