package revocations

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"signet/testutil"
)

// Opening a named pipe again would block forever once its writer has finished.
func TestOnlyRegularFilesAreReadAgain(t *testing.T) {
	t.Parallel()
	const text = "not a record\n"
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	_, err = w.WriteString(text)
	_ = w.Close()
	if err != nil {
		t.Fatal(err)
	}
	file := testutil.TempFile(t, "other.log", text)
	for path, want := range map[string]bool{file: true, file + ".missing": false, fmt.Sprint("/dev/fd/", r.Fd()): false} {
		if got := hasOnlyOtherLines(t.Context(), path); got != want {
			t.Errorf("%s: got %t, want %t", path, got, want)
		}
	}
}

// An operator who saw the attempt listed might repeat it by hand, and so end later logins.
func TestRetriedAttemptIsNotListed(t *testing.T) {
	t.Parallel()
	now := time.Now()
	retried := Revocation{Target: Target{SID: "a"}, Time: now.Add(-3 * time.Second), Reason: "not confirmed"}
	retry := Revocation{Target: retried.Target, Time: now.Add(-2 * time.Second)}
	later := Revocation{Target: retried.Target, Time: now.Add(-time.Second), Reason: retried.Reason}
	other := Revocation{Target: Target{SID: "b"}, Time: retried.Time, Reason: retried.Reason}
	var p Plan
	p.addRevocations([]Revocation{retried, other, retry, later}, &Query{Now: now})
	if want := []Revocation{other, later}; !slices.Equal(p.Unconfirmed, want) {
		t.Errorf("got unconfirmed attempts %+v, want %+v", p.Unconfirmed, want)
	}
}

// Without a tolerance, repeating a revocation that Redis still has could end a later login.
func TestNameThatLooksMaskedKeepsTolerance(t *testing.T) {
	t.Parallel()
	now := time.Now()
	all := []Revocation{{Time: now.Add(-time.Hour)}, {Time: now.Add(-time.Second)}, {Time: now}}
	for i := range all {
		all[i].Owner.Subject = "msgr_..."
	}
	var p Plan
	p.addRevocations(all, &Query{Now: now})
	p.setTolerances(all, time.Second)
	for i, want := range []time.Duration{time.Second, 0, 0} {
		if got := p.Ambiguous[i].tolerance; got != want {
			t.Errorf("revocation %d: got tolerance %v, want %v", i, got, want)
		}
	}
}
