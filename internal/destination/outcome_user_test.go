package destination

import (
	"testing"
	"time"
)

func TestOnlyAnEntityWithoutOwnerIsOwnerless(t *testing.T) {
	t.Parallel()
	d := new(stored)
	d.Destination.Channel = "email"
	for _, c := range []struct {
		entry summary
		skip  Skip
		want  bool
	}{
		{summary{Scope: "order"}, SkipNoAddress, true},
		{summary{Scope: "order"}, SkipLeft, false},
		{summary{Scope: "order", UserID: "ann"}, SkipNoAddress, false},
		{summary{Scope: "order", AnonymousID: "a1"}, SkipNoAddress, false},
		{summary{}, SkipNoAddress, false},
	} {
		e := &logEntry{ending: ending{Outcome: OutcomeSkipped, Reason: string(c.skip)}}
		if got := d.settled(&record{summary: c.entry}, e, time.Now()).Ownerless; got != c.want {
			t.Errorf("%+v, skipped as %s: got %t, want %t", c.entry, c.skip, got, c.want)
		}
	}
}
