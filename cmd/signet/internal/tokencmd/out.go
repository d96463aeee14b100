package tokencmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/internal/gitignore"
	"signet/internal/regularfile"
)

// keepFresh writes a token to the file named by out and keeps renewing the token before it
// expires, until the command is stopped.
//
// Until the first token has been written, only transient errors are retried, because any
// other error may mean that the command line is wrong. After that, every error is retried,
// because an operator may fix the cause.
func keepFresh(cmd *cobra.Command, r *tokenRequest, out string) error {
	// Follow a link only once, so that whoever reads the token cannot later direct it to another file.
	out, err := cli.OutputPath(out)
	if err != nil {
		return fmt.Errorf("--out: %w", err)
	}

	if err := keepOutOfGit(out); err != nil {
		return fmt.Errorf("--out: adding the file to its directory's .gitignore: %w", err)
	}

	ctx := cmd.Context()
	written := false
	failures := 0 // consecutive failures
	for {
		ttl, err := writeToken(ctx, r, out)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // a signal is the normal way to stop
		}
		if err != nil && !written && !errors.Is(err, errUnavailable) {
			return err
		}

		var delay time.Duration
		if err != nil {
			delay = retryAfter(failures)
			failures++
			cli.LabelFailure.PrintErrf(cmd, "%v; %s is unchanged, retrying in %v", err, out, delay.Round(time.Millisecond))
		} else {
			delay = renewAfter(ttl)
			if !written || failures > 0 {
				cli.PrintErrf(cmd, "signet: wrote a fresh token to %s\n", out)
			}
			written = true
			failures = 0
		}

		if !r.awaitRenewal(ctx, delay) {
			return nil
		}
	}
}

// keepOutOfGit adds the file at path to its directory's .gitignore. It does so only in a working
// tree, because a directory such as /run or /dev is no place for that file.
func keepOutOfGit(path string) error {
	dir, name := filepath.Split(path)
	dir = cmp.Or(dir, ".")
	info, err := os.Stat(path)
	if special := err == nil && !info.Mode().IsRegular(); special || !gitignore.InWorkTree(dir) {
		return nil
	}
	return gitignore.Add(dir, name)
}

// writeToken requests a token and writes it to the file named by out. It does not add a
// trailing newline, because some programs would treat the newline as part of the token.
func writeToken(ctx context.Context, r *tokenRequest, out string) (ttl time.Duration, err error) {
	token, ttl, err := r.get(ctx)
	if err != nil {
		return 0, err
	}
	return ttl, regularfile.Rewrite(out, func(w io.Writer) error {
		_, err := io.WriteString(w, token)
		return err
	})
}

// renewAfter returns how long to wait before renewing a token. The delay is between one
// half and two thirds of the token's lifetime, which leaves time to ride out an outage. The
// jitter spreads out requests from workloads that started together.
func renewAfter(ttl time.Duration) time.Duration {
	return ttl/2 + rand.N(ttl/6+1) //nolint:gosec // G404: jitter
}

// retryAfter returns how long to wait before retrying, given the number of previous
// consecutive failures. The delay starts at one second and doubles up to a minute. Jitter
// then shortens it by up to 50%.
func retryAfter(failures int) time.Duration {
	doublings := min(failures, 6) // 2^6 seconds already exceeds the cap
	backoff := min(time.Second<<doublings, time.Minute)
	return backoff - rand.N(backoff/2) //nolint:gosec // G404: jitter
}
