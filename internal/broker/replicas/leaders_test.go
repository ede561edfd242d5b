package replicas

import (
	"maps"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestLeadersReachAddedServersAndThenStay(t *testing.T) {
	t.Parallel()
	servers := fiveServers()
	groups := []Group{Shards(8, 16), Logs(16), Others([]string{"TRANSITIONS"})}
	var streams []*jetstream.StreamInfo
	for _, g := range groups {
		for i, name := range g.Streams {
			on := []string{servers[i%5], servers[(i+1)%5], servers[(i+2)%5]}
			slices.Sort(on) // one of the first three leads
			streams = append(streams, streamOn(name, on...))
		}
	}
	p := NewPlacement(streams)
	for _, m := range p.LeaderMoves(groups...) {
		if p.leaders[m.Stream] != m.From || !slices.Contains(p.holders[m.Stream], m.To) {
			t.Fatalf("got %+v, want a move from %s to one of %v", m, p.leaders[m.Stream], p.holders[m.Stream])
		}
		p.leaders[m.Stream] = m.To
	}
	for _, g := range groups[:2] {
		got := slices.Sorted(maps.Values(countLeaders(p.leaders, g.Streams)))
		if len(got) != 5 || got[4]-got[0] > 1 {
			t.Errorf("leaders of the %s: got %v, want even shares on five servers", g.Name, got)
		}
	}
	if got := p.LeaderMoves(groups...); len(got) > 0 {
		t.Errorf("a second run: got %v, want no move", got)
	}
}

func TestSmallGroupsDoNotShareALeader(t *testing.T) {
	t.Parallel()
	p := NewPlacement([]*jetstream.StreamInfo{streamOn("A", "a", "b", "c"), streamOn("B", "a", "b", "c")})
	if got := p.LeaderMoves(Others([]string{"A"}), Others([]string{"B"})); len(got) != 1 {
		t.Errorf("got %v, want one move", got)
	}
}
