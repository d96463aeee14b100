package tokencmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"signet/internal/jws"
	"signet/internal/textfile"
	"signet/internal/wait"
)

// stdinName is the value of --assertion-file that selects standard input.
const stdinName = "-"

// readStdinAssertion reads standard input and returns the single JWT that it must contain.
// Any surrounding text is dropped rather than sent to Signet, because it may be error
// output from the previous command in a pipeline.
func readStdinAssertion(ctx context.Context, stdin io.Reader) (string, error) {
	const maxSize = 1 << 20
	// The read cannot be interrupted, so it runs in a goroutine that may outlive the call.
	text, err := wait.Start(func() ([]byte, error) { return io.ReadAll(io.LimitReader(stdin, maxSize+1)) }).Wait(ctx)
	if err != nil {
		return "", fmt.Errorf("reading standard input: %w", err)
	}
	if len(text) > maxSize {
		return "", errors.New("standard input exceeds 1 MiB: pass only the workload's JWT")
	}
	text, _ = textfile.Decode(text) // a JWT is ASCII
	found := jws.Find(string(text))
	if len(found) != 1 {
		return "", fmt.Errorf("standard input contains %d JWTs, want exactly one: pass only the JWT that identifies this workload", len(found))
	}
	return found[0], nil
}
