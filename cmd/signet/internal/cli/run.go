package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// The exit codes of all commands.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
	exitFound  = 3 // a check was completed, and found something wrong
)

// SignalContext returns a context that ends at the first SIGINT or SIGTERM. A second signal ends the
// program at once, because the handler is removed before the context ends. signal.NotifyContext
// would swallow a second signal that comes before its stop function is called.
func SignalContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		signal.Stop(signals)
		cancel()
	}()
	return ctx
}

// Run runs a command line, without the program's name, and returns its exit code.
func Run(ctx context.Context, root *cobra.Command, args []string, stdout, stderr io.Writer) int {
	out := &checkedOutput{Writer: stdout}
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if out.err != nil && (err == nil || errors.Is(err, ErrFound)) { // nobody has seen the result
		err = out.err
	}
	if err == nil {
		return exitOK
	}
	if errors.Is(err, ErrFound) {
		if err != ErrFound { //nolint:errorlint // only an error that wraps ErrFound is printed
			_, _ = fmt.Fprintln(stderr, err)
		}
		return exitFound
	}
	_, _ = fmt.Fprintf(stderr, "signet: %v\n", err)
	if errors.Is(err, errUsage) {
		return exitUsage
	}
	return exitFailed
}
