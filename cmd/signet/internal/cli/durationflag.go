package cli

import (
	"time"

	"github.com/spf13/pflag"

	"signet/internal/duration"
)

// DurationVar is like [pflag.FlagSet.DurationVar], but the flag also takes days.
func DurationVar(flags *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	flags.Var((*durationFlag)(p), name, usage)
}

type durationFlag time.Duration

func (f *durationFlag) Type() string { return "duration" }

func (f *durationFlag) String() string { return time.Duration(*f).String() }

func (f *durationFlag) Set(text string) error {
	d, err := duration.Parse(text)
	*f = durationFlag(d)
	return err
}
