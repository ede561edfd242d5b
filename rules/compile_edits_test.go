package rules

import "testing"

// A guest's total leaves under one revision, and arrives after an edit has added an event's name.
func TestTotalInTransitIsInheritedAcrossLoads(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sent, received uint64
		last, previous uint64
		want           int
	}{
		"the next revision":      {sent: 2, received: 3, want: 5},
		"two edits":              {sent: 2, received: 4, want: 0},
		"a load before the edit": {sent: 2, received: 4, previous: 2, want: 5},
		"sent under a load":      {sent: 3, received: 5, previous: 2, want: 5},
		"a load after the edit":  {sent: 2, received: 4, last: 3, want: 5},
		"two edits and loads":    {sent: 2, received: 6, last: 5, previous: 3, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			guest := newSlicedKey(t, counting(t, c.sent, "A", "lifetime"), 1000).send("A", 5)
			user := newSlicedKey(t, counting(t, c.received, "[A, B]", "lifetime").WithEdits(c.last, c.previous), 0)
			user.now = guest.now
			user.join(user.decode(guest.cut(guest.now)))
			user.expect(c.want, false)
		})
	}
}
