package archive

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"signet/testutil/expect"
)

func TestUnsearchedNamesEveryDirectory(t *testing.T) {
	t.Parallel()
	denied := func(dir string) error { return &searchError{dir: dir, err: os.ErrPermission} }

	err := JoinErrors(fmt.Errorf("setting: %w", JoinErrors(denied("a"), denied("b"))), JoinErrors(errors.New("other"), denied("c")))

	expect.Equal(t, "directories", Unsearched(err), []string{"a", "b", "c"})
}
