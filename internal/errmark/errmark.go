// Package errmark attaches a sentinel to an error without changing the error's message.
package errmark

// With returns an error that has err's message and wraps both err and sentinel. Use it
// instead of fmt.Errorf when callers test for the sentinel but its text would mislead users.
func With(err, sentinel error) error { return markedError{err, sentinel} }

type markedError struct{ err, sentinel error }

func (e markedError) Error() string { return e.err.Error() }

func (e markedError) Unwrap() []error { return []error{e.err, e.sentinel} }
