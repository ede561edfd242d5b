package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// skewedIDsMin is how many ids must share a delay. Phones that were offline are fewer, or each has its own.
	skewedIDsMin = 20
	// delaySpreadMax is how far from the median a shared delay may be. It allows for neighbouring time zones.
	delaySpreadMax = 2 * time.Hour
	// aheadMin is the least lead that is reported. Every zone east of UTC has more.
	aheadMin = 30 * time.Minute
	// historyAge is the delay beyond which events are imported history.
	historyAge = 24 * time.Hour
)

// delays finds the events whose timestamps are systematically behind or ahead of their arrival. It judges each name
// alone, because one producer among many may be at fault.
type delays struct {
	idle  time.Duration                          // the session timeout
	names map[eventName]map[string]time.Duration // by id: the delay of its first such event, negative for a lead
}

func newDelays(idle audience.Millis) *delays {
	return &delays{idle: time.Duration(idle) * time.Millisecond, names: make(map[eventName]map[string]time.Duration)}
}

func (d *delays) add(ev *rules.Event, name eventName, arrived time.Time) {
	if d.names[name] == nil {
		d.names[name] = make(map[string]time.Duration)
	}
	if _, seen := d.names[name][string(ev.Key)]; seen {
		return
	}
	var delay time.Duration
	if ev.Timestamp != membership.Never {
		delay = arrived.Sub(time.UnixMilli(ev.Timestamp))
	}
	d.names[name][strings.Clone(string(ev.Key))] = delay
}

// skew is a delay that most senders of an event share.
type skew struct {
	name  eventName
	delay time.Duration
	ids   int
}

// shared returns the events of which most senders have about the same faulty delay, the most widespread first.
func (d *delays) shared(faulty func(time.Duration) bool) (found []skew) {
	for name, byID := range d.names {
		all := slices.Sorted(maps.Values(byID))
		s := skew{name: name, delay: all[len(all)/2]}
		for _, delay := range all {
			if faulty(delay) && (delay-s.delay).Abs() <= delaySpreadMax {
				s.ids++
			}
		}
		if s.ids >= skewedIDsMin && 2*s.ids > len(all) {
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(a, b skew) int { return cmp.Or(b.ids-a.ids, strings.Compare(a.name.name, b.name.name)) })
	return found
}

// findings takes the definitions that read a session's properties apart from the uses, because any event can keep a
// session open.
func (d *delays) findings(uses []use, readSession []control.Ref) (found []finding) {
	late := d.shared(func(delay time.Duration) bool { return delay >= d.idle && delay <= historyAge })
	if len(late) > 0 {
		affects := affected(uses, func(u *use) bool {
			return slices.ContainsFunc(late, func(s skew) bool { return u.selects(s.name) && u.misses(s.delay) })
		})
		if d.areMost(late) {
			affects = slices.DeleteFunc(affects, func(ref control.Ref) bool { return slices.Contains(readSession, ref) })
			affects = append(affects, readSession...)
		}
		found = append(found, skewFinding(late, "arrive about %v late, so they open no session",
			"send events as they happen, with timestamps in UTC or with their offset (docs/gateway.md#timestamps)", affects))
	}
	ahead := d.shared(func(delay time.Duration) bool { return delay <= -aheadMin })
	if len(ahead) > 0 {
		affects := affected(uses, func(u *use) bool {
			return slices.ContainsFunc(ahead, func(s skew) bool { return u.selects(s.name) })
		})
		found = append(found, skewFinding(ahead, "are dated about %v ahead, so they count at their arrival instead",
			"send timestamps in UTC or with their offset, not in local time (docs/gateway.md#timestamps)", affects))
	}
	return found
}

// areMost reports whether some skews make up most of the sample.
func (d *delays) areMost(skews []skew) bool {
	skewed, all := 0, 0
	for _, s := range skews {
		skewed += s.ids
	}
	for _, byID := range d.names {
		all += len(byID)
	}
	return 2*skewed > all
}

// misses reports whether an event with a delay beyond the session timeout falls outside the use's window.
func (u *use) misses(delay time.Duration) bool {
	return u.within.Session || (u.within.Last > 0 && int64(u.within.Last) <= delay.Milliseconds())
}

// skewFinding describes the first skew. It is only a note if none harms a definition, as with a nightly batch.
func skewFinding(all []skew, format, remedy string, affects []control.Ref) finding {
	first := all[0]
	label := audience.ClipWord(cmp.Or(first.name.name, audience.CallTypes()[first.name.call]))
	what := fmt.Sprintf("the %q events of %d ids ", label, first.ids)
	if len(all) > 1 {
		what += fmt.Sprintf("(one of %d such event names) ", len(all))
	}
	what += fmt.Sprintf(format, audience.Millis(first.delay.Abs().Round(time.Minute).Milliseconds()))
	f := eventsWarning("timestamps", what, remedy, affects)
	if len(affects) == 0 {
		f.Severity = bus.Note
	}
	return f
}
