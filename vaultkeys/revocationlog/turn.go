package revocationlog

import (
	"context"
	"time"

	"signet/internal/wait"
)

// A writer that is far from Vault, or reads from a lagging standby, loses every check-and-set while
// others are busy. It then writes the secret PATH/turn, and the others pause. Turns affect only who
// gets to write, so their errors are ignored.
const (
	turnName   = "turn"
	turnPoll   = 500 * time.Millisecond // how often a busy writer reads the secret
	turnLength = 3 * turnPoll
)

// askForTurn makes the other writers pause.
func (l *Log) askForTurn(ctx context.Context) {
	turn, _ := l.load(ctx, turnName)
	if turn == nil {
		return
	}
	l.start(turn)
	l.ownTurn.Store(turn.Writes[0].At)
	_ = l.store(ctx, turnName, turn)
}

// awaitTurn waits for the end of another writer's turn, but never longer than one turn.
func (l *Log) awaitTurn(ctx context.Context) {
	now := time.Now()
	if last := l.turnReadAt.Load(); last != nil && now.Sub(*last) < turnPoll {
		return
	}
	l.turnReadAt.Store(&now)

	turn, err := l.load(ctx, turnName)
	if err != nil || len(turn.Writes) == 0 || turn.Writes[0].At == l.ownTurn.Load() {
		return
	}
	if left := time.UnixMicro(turn.Writes[0].At).Add(turnLength).Sub(l.Now()); left > 0 && left <= 2*turnLength {
		wait.Sleep(ctx, min(left, turnLength))
	}
}
