package actors

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestInexactDefinitionsAreListedForADayOrUntilAChange(t *testing.T) {
	t.Parallel()
	type keys = []membership.AudienceKey
	day := inexactFor.Milliseconds()
	var d inexactDefinitions
	check := func(when string, revision uint64, now int64, want keys) {
		t.Helper()
		if got := d.list(revision, now); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	check("at first", 1, 0, nil)
	d.note(keys{"b", "a"}, 1, 0)
	d.note(keys{"b"}, 1, 5)
	check("within a day", 1, day-1, keys{"a", "b"})
	check("after a day", 1, day, keys{"b"})
	check("after a change", 2, day, nil)
	d.note(keys{"c"}, 2, day)
	d.note(keys{"b"}, 1, day)
	check("while the change reaches the users", 2, day, keys{"c"})
}
