package auditcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
)

var errTooLarge = errors.New("file too large")

// readFlagFile reads the file named by a flag and fails with the remedy if it exceeds limit
// bytes. The file may be a pipe, as with the shell's process substitution.
func readFlagFile(flag, path string, limit int64, remedy string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // G304: the operator names the file
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	defer f.Close() //nolint:errcheck // read-only
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("--%s %s: %w: the limit is %d MiB; %s", flag, path, errTooLarge, limit>>20, remedy)
	}
	return data, nil
}
