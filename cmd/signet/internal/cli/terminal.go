package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"signet/internal/shellword"
	"signet/internal/waiting"
)

// checkedOutput wraps stdout and remembers the first write error, which [Run] reports.
// Commands can therefore use cmd.Printf without checking each write.
type checkedOutput struct {
	io.Writer

	err error
}

func (o *checkedOutput) Write(text []byte) (int, error) {
	n, err := o.Writer.Write(text)
	o.err = cmp.Or(o.err, err)
	return n, err
}

// OutputError returns the first error from writing to out. Commands check it before making
// changes, because a full disk could otherwise swallow the plan or a one-time secret.
func OutputError(out io.Writer) error {
	if checked, ok := out.(*checkedOutput); ok {
		return checked.err
	}
	return nil
}

// Stdout returns the command's underlying stdout, which may be a terminal.
func Stdout(cmd *cobra.Command) io.Writer {
	if checked, ok := cmd.OutOrStdout().(*checkedOutput); ok {
		return checked.Writer
	}
	return cmd.OutOrStdout()
}

// PlanOptions holds the flags of commands that print a plan and ask for confirmation.
type PlanOptions struct{ DryRun, Yes bool }

// AddFlags adds --dry-run and --yes.
func (o *PlanOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "print the plan without applying it")
	cmd.Flags().BoolVarP(&o.Yes, "yes", "y", false, "do not prompt for confirmation")
}

// emptyValues maps each selector flag to the value it gets from an unset shell variable, as in
// --ring="$RING". Treating that as an omitted flag would select every ring, version or session.
var emptyValues = map[string]string{
	"ring": "", "kid": "[]", "version": "0", "above": "0", // keys
	"subject": "", "client": "", "sid": "[]", // sessions
	"file": "", "id": "", // client secret
}

// CheckFlags rejects empty selector flags (see emptyValues). It also fails if the command
// would prompt for confirmation and stdin is not a terminal.
func CheckFlags(cmd *cobra.Command, _ []string) error {
	flags := cmd.Flags()
	for name, empty := range emptyValues {
		if f := flags.Lookup(name); f != nil && f.Changed && f.Value.String() == empty {
			return Usagef("--%s is empty: give it a value or omit it", name)
		}
	}
	if flags.Lookup("yes") == nil { // the command never prompts
		return nil
	}
	// GetBool cannot fail: PlanOptions.AddFlags defines both flags.
	yes, _ := flags.GetBool("yes")
	dryRun, _ := flags.GetBool("dry-run")
	if !yes && !dryRun && !IsTerminal(cmd.InOrStdin()) {
		return Usagef("cannot prompt because stdin is not a terminal: use --yes, or --dry-run to see the plan")
	}
	return nil
}

// RequireFlags marks flags as required. It panics if cmd does not define one of them.
func RequireFlags(cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err)
		}
	}
}

// IsTerminal reports whether stream is a character device other than /dev/null.
func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

var errNotConfirmed = errors.New("not confirmed; no changes were made")

// IgnoreBrokenPipe lets a command finish after its reader has gone, as with `| head -1`.
// SIGPIPE could otherwise kill it between two steps, such as revoking all keys and creating
// a new one.
func IgnoreBrokenPipe() { signal.Ignore(syscall.SIGPIPE) }

// Confirm prompts the user to type want and fails on any other input. It does not prompt with
// --yes. It also calls [IgnoreBrokenPipe] to protect the work that follows.
func (o *PlanOptions) Confirm(ctx context.Context, in io.Reader, out io.Writer, question, want string) error {
	IgnoreBrokenPipe()
	if err := OutputError(out); err != nil { // the plan never reached the user
		return err
	}
	if o.Yes {
		return nil
	}
	if _, err := fmt.Fprintf(out, "\n%s Type %s to continue: ", question, want); err != nil {
		return fmt.Errorf("writing the prompt: %w", err)
	}
	input, err := ReadLine(ctx, bufio.NewReader(io.LimitReader(in, 1<<10)))
	if err != nil {
		return err
	}
	if input != want {
		return errNotConfirmed
	}
	return nil
}

// ReadLine reads a line and trims the surrounding whitespace. It returns errNotConfirmed as soon
// as ctx is done. Terminal reads cannot be interrupted, so the read runs in a goroutine that
// may outlive the call.
func ReadLine(ctx context.Context, in *bufio.Reader) (string, error) {
	text, err := waiting.Start(func() (string, error) { return in.ReadString('\n') }).Wait(ctx)
	if ctx.Err() != nil { // nothing may start after Ctrl-C, even if a line was read
		return "", errNotConfirmed
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("reading input: %w", err)
	}
	return strings.TrimSpace(text), nil
}

// Progress reports on a long task. Tasks shorter than two seconds print nothing.
type Progress struct {
	Out  io.Writer
	last time.Time // when the last line was printed, or when Printf was first called
}

// Printf prints a progress line, at most once every two seconds.
func (p *Progress) Printf(format string, args ...any) {
	now := time.Now()
	if p.last.IsZero() {
		p.last = now
	}
	if now.Sub(p.last) < 2*time.Second {
		return
	}
	p.last = now
	_, _ = fmt.Fprintf(p.Out, format+" ...\n", args...) // best effort
}

// PrintStatus prints one line in the column layout of `signet vault init`, such as
// "written      clients        /etc/signet/clients.yaml".
func PrintDone(cmd *cobra.Command, status, kind, name string) {
	cmd.Printf("%-12s %-14s %s\n", status, kind, name)
}

// Format is the value of --output.
type Format string

// The values of --output.
const (
	FormatTable Format = "table"
	FormatJSON  Format = "json"
)

// AddFlags adds --output.
func (o *Format) AddFlags(cmd *cobra.Command) {
	*o = FormatTable
	cmd.Flags().VarP(o, "output", "o", "output format: table or json")
	Complete(cmd, "output", string(FormatTable), string(FormatJSON))
}

// String implements [pflag.Value].
func (o *Format) String() string { return string(*o) }

// Set implements [pflag.Value].
func (o *Format) Set(text string) error {
	*o = Format(text)
	if *o != FormatTable && *o != FormatJSON {
		return errors.New("use table or json")
	}
	return nil
}

// Type implements [pflag.Value].
func (o *Format) Type() string { return "string" }

// Show prints result as JSON, or prints the table that fill produces.
func (o *Format) Show(cmd *cobra.Command, result any, fill func(Table)) error {
	if *o == FormatJSON {
		return EncodeJSON(cmd.OutOrStdout(), result)
	}
	t := NewTable(cmd.OutOrStdout())
	fill(t)
	return t.Flush()
}

// EncodeJSON writes v as indented JSON without HTML escaping.
func EncodeJSON(out io.Writer, v any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// A givenFlag is one value of a flag that was set on the command line.
type givenFlag struct{ name, value string }

func givenFlags(cmd *cobra.Command) (all []givenFlag) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			all = append(all, givenFlag{f.Name, value})
		}
	})
	return all
}

// CommandLine reconstructs the command line, quoted for a shell.
func CommandLine(cmd *cobra.Command) string {
	words := []string{cmd.CommandPath()}
	for _, f := range givenFlags(cmd) {
		words = append(words, "--"+f.name+"="+shellword.Quote(f.value))
	}
	return strings.Join(words, " ")
}

// Plural returns a number and its noun, such as "1 finding" or "2 findings".
func Plural[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// A Table prints aligned columns. Write errors are returned by Flush.
type Table struct{ *tabwriter.Writer }

// NewTable returns a table that writes to out.
func NewTable(out io.Writer) Table { return Table{tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)} }

// Row formats and sanitizes the values, and adds them as a row.
func (t Table) Row(values ...any) { t.Cells(CellsOf(values...)) }

// Cells adds a row of cells that are already formatted.
func (t Table) Cells(texts []string) {
	_, _ = fmt.Fprintln(t, strings.Join(texts, "\t"))
}

// FormatCells formats values for a table, with times in UTC and [None] for empty values. It
// sanitizes them because they may be untrusted.
func CellsOf(values ...any) (texts []string) {
	for _, value := range values {
		if at, ok := value.(time.Time); ok {
			value = UTC(at)
		}
		texts = append(texts, OrNone(Sanitize(fmt.Sprint(value))))
	}
	return texts
}

// TerminalWidth returns the width of out in columns, or 0 if that is unknown.
func TerminalWidth(out io.Writer) int {
	file, ok := out.(*os.File)
	if !ok {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}

// FitTable drops columns from the right until the table fits width, and returns the headers of
// the dropped columns. rows[0] is the header. The first column is always kept, and a width of
// zero keeps all columns.
func FitTable(rows [][]string, width int) (kept [][]string, dropped []string) {
	const gap = 2 // padding used by NewTable
	names := rows[0]
	remaining := width
	fitting := 0
	for column := range names {
		widest := 0
		for _, cells := range rows {
			widest = max(widest, utf8.RuneCountInString(cells[column]))
		}
		if width > 0 && column > 0 && widest > remaining {
			break
		}
		remaining -= widest + gap
		fitting++
	}
	for _, cells := range rows {
		kept = append(kept, cells[:fitting])
	}
	return kept, names[fitting:]
}

// None marks a value that is unknown or not applicable.
const None = "-"

// OrNone returns text, or [None] if it is empty.
func OrNone(text string) string { return cmp.Or(text, None) }

// UTC formats t in UTC, or returns [None] for the zero time.
func UTC(t time.Time) string {
	if t.IsZero() {
		return None
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}

// Sanitize replaces non-printable characters with question marks, so that untrusted strings
// from Redis or a log cannot control the terminal.
func Sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}
