package auditcmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"signet/auditor/logscan"
	"signet/auditor/trace"
	"signet/cmd/signet/internal/cli"
	"signet/internal/jws"
	"signet/internal/textfile"
)

const (
	// maxInputSize limits the size of the input that is searched for tokens. A typical
	// email is far smaller.
	maxInputSize = 1 << 20
	// maxTokens limits how many tokens one command can trace, because the logs are reread
	// for each token.
	maxTokens = 20
)

// readSubjects extracts the tokens or the jti to trace from the argument, a file or stdin.
// Its errors never quote the input, which may contain a valid token.
func (o *traceOptions) readSubjects(cmd *cobra.Command) ([]*trace.Subject, error) {
	text, literal, err := o.readInput(cmd.InOrStdin())
	if err != nil {
		return nil, err
	}

	subjects, err := trace.Find(text)
	switch {
	case err != nil:
		return nil, cli.Usagef("%w", err)
	case len(subjects) > maxTokens:
		return nil, cli.Usagef("the input contains %d tokens: pass at most %d at a time", len(subjects), maxTokens)
	case len(subjects) > 1 && o.anyStdin():
		return nil, cli.Usagef("the input contains %d tokens, but a log on stdin can be read only once: pass the log as a file", len(subjects))
	case literal && !subjects[0].IsToken && strings.ContainsAny(subjects[0].JTI, "./"):
		return nil, errors.New("the argument looks like a file name, but there is no such file; if it is a jti, pass - and write it to stdin")
	}

	if subjects[0].IsToken && literal {
		cli.Warnf(cmd, "other users on this host can see command-line arguments; pass - and write the token to stdin instead")
	}
	return subjects, nil
}

// signetJTI matches the jti of Signet's tokens.
var signetJTI = regexp.MustCompile(`^[\w-]{22}$`)

// readInput returns the text that the argument stands for, and reports whether that is the
// argument itself.
func (o *traceOptions) readInput(in io.Reader) (text string, literal bool, err error) {
	if o.subject != logscan.Stdin {
		if _, err := os.Stat(o.subject); err != nil {
			return o.subject, true, nil // not a file
		}
		f, err := os.Open(o.subject)
		if err != nil {
			return "", false, err
		}
		defer f.Close() //nolint:errcheck // read-only
		in = f
	}

	raw, err := io.ReadAll(io.LimitReader(in, maxInputSize+1))
	decoded, _ := textfile.Decode(raw) // a token is ASCII, and an email may be in any encoding
	text = string(decoded)
	if signetJTI.MatchString(o.subject) && len(jws.Find(text)) == 0 {
		return o.subject, true, nil // a script may save its results under the jti
	}
	if len(raw) > maxInputSize {
		return "", false, cli.Usagef("the input exceeds 1 MiB: pass only the part that contains the token")
	}
	if err != nil {
		return "", false, fmt.Errorf("reading the token: %w", err)
	}
	return text, false, nil
}
