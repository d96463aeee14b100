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

const usage = `usage: devstack [run] [-data DIR] [-algorithms LIST] [-rsa-bits N] [-signet PATH]
       devstack server -dev [-dev-no-store-token] [-dev-root-token-id ID] [-dev-listen-address ADDR] [-storage DIR [-raft]] [-log-level LEVEL]
       devstack redis [-addr ADDR]

Each command has -h.
`

// errUsage marks an error in the command line: the exit code is 2.
var errUsage = errors.New("usage")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the program at once, and its children with it
	code := exitCode(run(ctx, os.Args[1:], os.Stdout, os.Stderr), os.Stderr)
	stop()
	os.Exit(code)
}

// run runs the command that the arguments begin with. Without one it is `devstack run`.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	// Scripts for the image hashicorp/vault may begin with `vault server -dev` or `server -dev`:
	// its entrypoint accepts both.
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
	case "plugin": // a Vault runs this command, see its API sys/plugins/catalog
		return vaultserver.ServePlugin(strings.Join(args, ""))
	default:
		return fmt.Errorf("%w: no command %q\n%s", errUsage, command, usage)
	}
}

// exitCode prints the error, and returns the exit code for it. The codes are those of signet:
// 0 = success, 1 = failure, 2 = wrong usage.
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

// parseFlags parses the flags of a command. Any other argument is an error: it may be a flag
// without its dash, which must not be ignored.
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
