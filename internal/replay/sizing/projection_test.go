package sizing

import (
	"maps"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestAKeeperIsBlamedOnlyForItsOwnStay(t *testing.T) {
	t.Parallel()
	set, _ := compile(t, `
- {audience: fortnight, when: {event: A, within: 14d}}
- {audience: returning, when: {session: number, gte: 2}}
- {audience: quarter, when: {event: A, within: 99d}}`)
	p := NewProjection(Config{Rules: set, Session: sessionConfig()})
	future := Future{Expires: start + int64(99*Day)}
	for i := range p.follower.keepers {
		future.KeptBy = append(future.KeptBy, &p.follower.keepers[i])
	}
	p.addVisitor(&future, start, false, 10)
	got := make(map[membership.AudienceKey]float64)
	for _, c := range p.Causes() {
		got[c.Keeper.Key] = c.Subjects
	}
	want := map[membership.AudienceKey]float64{"fortnight": Subjects(10, 14*Day), "returning": Subjects(10, 30*Day), "quarter": Subjects(10, 99*Day)}
	if !maps.Equal(got, want) {
		t.Errorf("subjects by definition, for 10 visitors a day: got %v, want %v", got, want)
	}
}
