package admin

import (
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestAbsenceIsAWarningOnlyAmongManyEvents(t *testing.T) {
	t.Parallel()
	for events, wantNote := range map[int]bool{typicalEventsMin - 1: true, typicalEventsMin: false} {
		found := audience.Diagnostics{{Premise: audience.LogIsTypical}, {}}
		noteAbsences(found, events)
		if found[0].Note != wantNote || found[1].Note {
			t.Errorf("%d events: got notes %t and %t, want %t and false", events, found[0].Note, found[1].Note, wantNote)
		}
	}
}
