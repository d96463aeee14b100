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

// checkedOutput is the standard output of a command. It remembers the first error of a write, with which run ends the
// program. So a command prints by cmd.Printf, and looks at an error only where it must then do something else.
type checkedOutput struct {
	io.Writer

	err error // nil = all could be written
}

// Write implements io.Writer.
func (o *checkedOutput) Write(text []byte) (int, error) {
	n, err := o.Writer.Write(text)
	o.err = cmp.Or(o.err, err)
	return n, err
}

// OutputError returns an error if a part of what the command has printed could not be written. A command that changes something
// asks before: else a full disk could swallow the plan, or a secret that is shown only once.
func OutputError(out io.Writer) error {
	if checked, ok := out.(*checkedOutput); ok {
		return checked.err
	}
	return nil
}

// Stdout returns the standard output of a command as the program has it, such as a terminal.
func Stdout(cmd *cobra.Command) io.Writer {
	if checked, ok := cmd.OutOrStdout().(*checkedOutput); ok {
		return checked.Writer
	}
	return cmd.OutOrStdout()
}

// PlanOptions are the flags of commands that show a plan, and ask before they carry it out.
type PlanOptions struct{ DryRun, Yes bool }

// AddFlags adds --dry-run and --yes.
func (o *PlanOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "print the plan; carry out nothing")
	cmd.Flags().BoolVarP(&o.Yes, "yes", "y", false, "do not ask")
}

// emptyValues maps flags to their values after a command line such as --ring="$RING" with a shell
// variable that is not set. A command would take such a flag for one that was not given, and choose
// every ring, version or session.
var emptyValues = map[string]string{
	"ring": "", "kid": "[]", "version": "0", "above": "0", // of keys
	"subject": "", "client": "", "sid": "[]", // of sessions
	"file": "", "id": "", // of a client's secret
}

// CheckFlags refuses a flag with an empty value, see emptyValues. It also refuses a command that
// must ask for confirmation if there is no terminal.
func CheckFlags(cmd *cobra.Command, _ []string) error {
	flags := cmd.Flags()
	for name, empty := range emptyValues {
		if f := flags.Lookup(name); f != nil && f.Changed && f.Value.String() == empty {
			return Usagef("--%s says nothing: give it a value, or leave it away", name)
		}
	}
	if flags.Lookup("yes") == nil { // this command never asks
		return nil
	}
	// GetBool cannot fail: PlanOptions.add adds both flags.
	yes, _ := flags.GetBool("yes")
	dryRun, _ := flags.GetBool("dry-run")
	if !yes && !dryRun && !IsTerminal(cmd.InOrStdin()) {
		return Usagef("nobody can be asked, for stdin is no terminal: use --yes, or --dry-run to see the plan")
	}
	return nil
}

// RequireFlags makes it wrong usage to leave out one of these flags, which the command must have.
func RequireFlags(cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		if err := cmd.MarkFlagRequired(name); err != nil {
			panic(err)
		}
	}
}

// IsTerminal reports whether an input or an output is a terminal: a character device, but not /dev/null.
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

var errNotConfirmed = errors.New("not confirmed: nothing was done")

// IgnoreBrokenPipe lets a command finish its work when nobody reads its output any more, as with
// `| head -1`. Otherwise the signal would end the command between two steps: after it revoked all
// keys, for example, and before it made a new one.
func IgnoreBrokenPipe() { signal.Ignore(syscall.SIGPIPE) }

// Confirm asks the user to type the text want, and returns errNotConfirmed if the answer is another
// text. With --yes it does not ask. It also calls IgnoreBrokenPipe for the work that follows.
func (o *PlanOptions) Confirm(ctx context.Context, in io.Reader, out io.Writer, question, want string) error {
	IgnoreBrokenPipe()
	if err := OutputError(out); err != nil { // nobody has seen the plan
		return err
	}
	if o.Yes {
		return nil
	}
	if _, err := fmt.Fprintf(out, "\n%s Type %s to go on: ", question, want); err != nil {
		return fmt.Errorf("asking: %w", err)
	}
	answer, err := ReadLine(ctx, bufio.NewReader(io.LimitReader(in, 1<<10)))
	if err != nil {
		return err
	}
	if answer != want {
		return errNotConfirmed
	}
	return nil
}

// ReadLine reads a line, and returns it without the blanks around it. Ctrl-C ends ctx, and then
// ReadLine returns errNotConfirmed at once. A read from a terminal cannot be interrupted, so it
// runs in a goroutine, which may stay until the process ends.
func ReadLine(ctx context.Context, in *bufio.Reader) (string, error) {
	text, err := waiting.Start(func() (string, error) { return in.ReadString('\n') }).Wait(ctx)
	if ctx.Err() != nil { // also if there is an answer: after Ctrl-C nothing may start
		return "", errNotConfirmed
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("reading the answer: %w", err)
	}
	return strings.TrimSpace(text), nil
}

// Progress tells the user how far a long task is. It prints at most one line in two seconds,
// and none for a task that is shorter than that.
type Progress struct {
	Out  io.Writer
	last time.Time // of the last line or, before there is one, of the first call of say; zero = not called yet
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
	_, _ = fmt.Fprintf(p.Out, format+" ...\n", args...) // progress is no result
}

// PrintDone prints one line about a thing, in the columns of `signet vault init`, such as
// "written      clients        /etc/signet/clients.yaml".
func PrintDone(cmd *cobra.Command, did, thing, name string) {
	cmd.Printf("%-12s %-14s %s\n", did, thing, name)
}

// Format is the flag -o: a table for people, or JSON for programs.
type Format string

// The values of --output.
const (
	FormatTable Format = "table"
	FormatJSON  Format = "json"
)

// AddFlags adds --output.
func (o *Format) AddFlags(cmd *cobra.Command) {
	*o = FormatTable
	cmd.Flags().VarP(o, "output", "o", "table or json")
	Complete(cmd, "output", string(FormatTable), string(FormatJSON))
}

// String returns the value. With Set and Type, it makes output a pflag.Value.
func (o *Format) String() string { return string(*o) }

// Set accepts the texts "table" and "json", and returns an error for all others.
func (o *Format) Set(text string) error {
	*o = Format(text)
	if *o != FormatTable && *o != FormatJSON {
		return errors.New("use table or json")
	}
	return nil
}

// Type returns what --help shows as the type of the value.
func (o *Format) Type() string { return "string" }

// Show prints the result of a command: as JSON, or as the text that fill writes into a table.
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

// givenFlag is a flag of a command line. A flag that was repeated comes once for each value.
type givenFlag struct{ name, value string }

func givenFlags(cmd *cobra.Command) (all []givenFlag) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, isList := f.Value.(pflag.SliceValue); isList {
			values = list.GetSlice()
		}
		for _, value := range values {
			all = append(all, givenFlag{f.Name, value})
		}
	})
	return all
}

// CommandLine returns the command line of a command, for a shell.
func CommandLine(cmd *cobra.Command) string {
	words := []string{cmd.CommandPath()}
	for _, f := range givenFlags(cmd) {
		words = append(words, "--"+f.name+"="+shellword.Quote(f.value))
	}
	return strings.Join(words, " ")
}

// Plural returns a number and its noun, such as "1 finding" or "2 findings".
func Plural[N int | uint64](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// Table prints rows of aligned cells. Flush ends it, and returns any error of a row.
type Table struct{ *tabwriter.Writer }

// NewTable returns a table that writes to out.
func NewTable(out io.Writer) Table { return Table{tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)} }

// Row formats and sanitizes the values, and adds them as a row.
func (t Table) Row(values ...any) { t.Cells(CellsOf(values...)) }

// Cells adds a row of cells that are already formatted.
func (t Table) Cells(texts []string) {
	_, _ = fmt.Fprintln(t, strings.Join(texts, "\t"))
}

// CellsOf returns the texts of values: a time in UTC, and "-" for what is not known or does not apply. They have no control
// characters, because somebody else may have written them.
func CellsOf(values ...any) (texts []string) {
	for _, value := range values {
		if at, isTime := value.(time.Time); isTime {
			value = UTC(at)
		}
		texts = append(texts, OrNone(Sanitize(fmt.Sprint(value))))
	}
	return texts
}

// TerminalWidth returns the number of columns of a terminal; 0 if out is none, or does not tell.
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

// FitTable removes the last columns of a table that do not fit into width; 0 = all fit. The first row has the
// names of the columns, and leftOut has those of the removed ones. The first column always stays.
func FitTable(rows [][]string, width int) (kept [][]string, leftOut []string) {
	const gap = 2 // between two columns, as NewTable has it
	names := rows[0]
	room := width
	fitting := 0
	for column := range names {
		widest := 0
		for _, cells := range rows {
			widest = max(widest, utf8.RuneCountInString(cells[column]))
		}
		if width > 0 && column > 0 && widest > room {
			break
		}
		room -= widest + gap
		fitting++
	}
	for _, cells := range rows {
		kept = append(kept, cells[:fitting])
	}
	return kept, names[fitting:]
}

// None is what tables have in place of a value that is not known or does not apply.
const None = "-"

// OrNone returns the text, or "-" for an empty one.
func OrNone(text string) string { return cmp.Or(text, None) }

// UTC writes a time in UTC, or "-" for the zero time.
func UTC(t time.Time) string {
	if t.IsZero() {
		return None
	}
	return t.UTC().Format("2006-01-02 15:04:05")
}

// Sanitize replaces control characters by question marks. Texts from Redis or a log may have been
// written by somebody else, and must not be able to control the terminal.
func Sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}
