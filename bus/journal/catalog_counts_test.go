package journal

import (
	"maps"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestCensusCutsLongNames(t *testing.T) {
	t.Parallel()
	name := nameOf(&Event{Type: "track", Name: strings.Repeat("x", 30_000)}, nil)
	var c Catalog
	listed := c.group([]*span{{block: &block{events: []countedEvent{{name: name}}}}})
	if size := len(name.Value().name); size != catalogNameBytesMax+1 || len(listed) != 0 || c.Omitted != 1 {
		t.Errorf("cached %d bytes, listed %d names and omitted %d; want a short name that is omitted", size, len(listed), c.Omitted)
	}
}

// Beyond the limit, the sample is spread evenly and barely changes as the period moves on.
func TestCensusSampleIsEvenAndStable(t *testing.T) {
	t.Parallel()
	const partitions, blocks = 4, 2000
	period := func(first uint64) (all []*span) {
		for p := range partitions {
			for i := first; i < first+blocks; i++ {
				all = append(all, &span{blockID: blockID{p, i}, from: i*batchMax + 1, to: (i + 1) * batchMax})
			}
		}
		return all
	}
	c := newCensus()
	chosen := c.choose(period(0))
	if messagesIn(chosen) != censusMax {
		t.Fatalf("%d messages were chosen", messagesIn(chosen))
	}
	var cells [partitions][2]int
	for _, s := range chosen {
		cells[s.partition][2*s.index/blocks]++
		s.next = s.to + 1
	}
	for p, halves := range cells {
		if min(halves[0], halves[1]) < 90 || max(halves[0], halves[1]) > 160 {
			t.Errorf("partition %d: %v blocks in each half of the period, want about 125", p, halves)
		}
	}
	unread := 0
	for _, s := range c.choose(period(blocks / 100)) {
		if s.next <= s.to {
			unread++
		}
	}
	if unread > 30 || len(c.blocks) != len(chosen) {
		t.Errorf("after 1%% of the period, %d of %d blocks are new", unread, len(c.blocks))
	}
}

func TestCensusKeepsScopesApart(t *testing.T) {
	t.Parallel()
	scopes := membership.Scopes{"product"}
	read := new(block)
	for _, key := range []membership.UserKey{"ann", "crm:7", "product:boot"} {
		read.events = append(read.events, countedEvent{name: nameOf(&Event{Type: "traits", Key: key}, scopes)})
	}
	got := make(map[string]int)
	for _, n := range new(Catalog).group([]*span{{block: read}}) {
		got[n.Entity] = len(n.seen)
	}
	if want := map[string]int{"": 2, "product": 1}; !maps.Equal(got, want) {
		t.Errorf("got the updates %v, want %v", got, want)
	}
	c := newCensus()
	for request, want := range []int{0, 1} { // the entity is new to the first
		c.blocks = map[blockID]*block{{}: read}
		c.setScopes(scopes)
		if len(c.blocks) != want {
			t.Errorf("request %d: got %d cached blocks, want %d", request, len(c.blocks), want)
		}
	}
}
