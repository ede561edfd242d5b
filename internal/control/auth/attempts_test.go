package auth

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// TestAttemptsAreLimitedPerName: failures for one name, known or not, lock out no other.
func TestAttemptsAreLimitedPerName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCluster(t, "ann", "ben").node()
		s.attempts.cost.Store(1) // spares the hash that measures it
		try := func(name, password string, want error) {
			t.Helper()
			if _, err := s.SignIn(t.Context(), name, password); !errors.Is(err, want) {
				t.Errorf("%s with %q: got %v, want %v", name, password, err, want)
			}
		}
		for _, name := range []string{"ann", "nobody"} {
			for range attemptBurst {
				try(name, "wrong", ErrPassword)
			}
			try(name, name, ErrAttempts)
		}
		try("ben", "ben", nil)
		<-time.After(attemptEvery)
		try("ann", "ann", nil)
	})
}

// TestUnknownNamesAreBounded: a flood of names neither grows the table nor lifts
// an account's limit.
func TestUnknownNamesAreBounded(t *testing.T) {
	t.Parallel()
	a, now := newAttempts(), time.Now()
	for i := range 2 * trackedNamesMax {
		a.allow(strconv.Itoa(i), nil, now)
	}
	for i := range attemptBurst + 1 {
		if got := a.allow("ann", &bus.Account{}, now); got != (i < attemptBurst) {
			t.Errorf("attempt %d: allowed = %v", i+1, got)
		}
	}
	if got := len(a.limiters); got != trackedNamesMax+1 {
		t.Errorf("got %d limiters, want %d", got, trackedNamesMax+1)
	}
	if a.allow("ann", &bus.Account{}, now.Add(time.Minute)); len(a.limiters) != 1 {
		t.Errorf("got %d limiters after a minute, want 1", len(a.limiters))
	}
}
