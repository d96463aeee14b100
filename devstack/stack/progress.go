package stack

import (
	"context"
	"fmt"
	"io"
	"time"
)

// progress prints messages about what the stack is doing.
type progress struct{ out io.Writer }

func (p *progress) println(text string) { _, _ = fmt.Fprintln(p.out, text) }

// step runs a startup step. It prints the step's name first, and its duration once it has
// finished.
func (p *progress) step(ctx context.Context, name string, run func(context.Context) error) error {
	_, _ = fmt.Fprintf(p.out, "%s ... ", name)
	start := time.Now()
	if err := run(ctx); err != nil {
		p.println("failed")
		return fmt.Errorf("%s: %w", name, err)
	}
	_, _ = fmt.Fprintf(p.out, "%.1f s\n", time.Since(start).Seconds())
	return nil
}
