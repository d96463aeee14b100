package auditcmd

import (
	"fmt"
	"io"
	"slices"
	"time"

	"signet/auditor/watch"
	"signet/cmd/signet/internal/cli"
)

// A watchLog prints what has changed since the previous round. Its lines are not JSON, so that no
// shipper takes them for records.
type watchLog struct {
	out     io.Writer
	current []string // the conditions that have been printed and have not ended
	started bool
}

// print prints the conditions that have begun or ended. saveErr, if not nil, is one of them.
func (l *watchLog) print(s *watch.State, saveErr error) {
	var conditions []string
	for _, a := range s.Paging() {
		conditions = append(conditions, fmt.Sprintf("ALARM (%s): %s by %s at %s, ID %s", a.Level, a.Kind, senderOf(&a), cli.Time(a.Time), a.ID))
	}
	if s.IsBlind(time.Now()) {
		conditions = append(conditions, "BLIND: "+whyBlind(s, time.Now()))
	}
	for _, problem := range watchProblems(s) {
		conditions = append(conditions, "warning: "+problem)
	}
	if saveErr != nil {
		conditions = append(conditions, "warning: cannot save the state, so `signet audit status` is outdated: "+saveErr.Error())
	}

	if !l.started {
		l.println("watching the logs; `signet audit status` shows the alarms and their next steps")
	}
	for _, c := range l.current {
		if !slices.Contains(conditions, c) {
			l.println("ended: " + c)
		}
	}
	for _, c := range conditions {
		if !slices.Contains(l.current, c) {
			l.println(c)
		}
	}
	l.current, l.started = conditions, true
}

func (l *watchLog) println(line string) { _, _ = fmt.Fprintln(l.out, cli.Sanitize(line)) }
