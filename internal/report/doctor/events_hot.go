package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// An id is hot if it has hotEventsMin events in the sample and, since the first of those, has sent hotRateMin a
// second and more than hotPercent of all. The rate spares a developer who is a site's only visitor.
const (
	hotEventsMin = 300
	hotRateMin   = 1
	hotPercent   = 33
)

// traffic finds the ids that send a large share of all events.
//
// The sample takes equally many messages from each log, so it reaches back far less in a hot id's log than in the
// others. An id is therefore compared only with the events since its own first one.
type traffic struct {
	placeholders membership.Placeholders // the check "identity" reports those
	times        []int64                 // of all events, in Unix nanoseconds
	ids          map[string]*volume
}

// volume is how many events an id has sent since its first in the sample.
type volume struct {
	events int
	first  int64
}

func newTraffic(placeholders membership.Placeholders) *traffic {
	return &traffic{placeholders: placeholders, ids: make(map[string]*volume)}
}

// add counts an event. Those of one id must be in the order of their log.
func (t *traffic) add(id string, at int64) {
	t.times = append(t.times, at)
	if t.ids[id] == nil {
		t.ids[strings.Clone(id)] = &volume{first: at}
	}
	t.ids[id].events++
}

func (t *traffic) findings() (found []finding) {
	slices.Sort(t.times)
	for _, id := range slices.Sorted(maps.Keys(t.ids)) {
		v := t.ids[id]
		if v.events < hotEventsMin || t.placeholders.Has(id) {
			continue
		}
		earlier, _ := slices.BinarySearch(t.times, v.first)
		all := len(t.times) - earlier
		span := time.Duration(t.times[len(t.times)-1] - v.first)
		if 100*v.events <= hotPercent*all || float64(v.events) < hotRateMin*span.Seconds() {
			continue
		}
		what := fmt.Sprintf("the id %q has sent %d of the %d events since %s; one partition evaluates them, so more nodes do not help",
			id, v.events, all, time.Unix(0, v.first).UTC().Format(time.RFC3339))
		found = append(found, eventsWarning("volume", what,
			"stop its sender; `usher inspect ID` shows the user. If it is no person, `usher placeholders --add ID` "+
				"rejects its events that have no other id (docs/identity.md#placeholder-ids)", nil))
	}
	return found
}
