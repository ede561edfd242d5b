package node

import (
	"strconv"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestTrend samples, for two days, an audience with an entry every second and an exit every other second. The
// node restarts half-way.
func TestTrend(t *testing.T) {
	t.Parallel()
	p, start := newTrend(), time.UnixMilli(1_000_000)
	at := func(now time.Time) *AllCounts {
		s := uint64(now.Sub(start) / time.Second)
		return &AllCounts{Audiences: map[membership.AudienceKey]actors.AudienceCounts{"steady": {Members: int(s - s/2), Entered: s, Exited: s / 2}}}
	}
	again := false
	for now := start; now.Before(start.Add(48 * time.Hour)); now = now.Add(time.Second) {
		if now.Before(p.due()) {
			continue
		}
		lived := now.Sub(start)
		if !again && lived > 24*time.Hour {
			again = true
			stored, err := p.encode()
			if err != nil {
				t.Fatal(err)
			}
			p = newTrend()
			p.restore(stored)
		}
		p.add(now, at(now), 10*at(now).Audiences["steady"].Entered)
		got := p.Sizes("steady")
		curve := got.Audiences["steady"]
		n := len(got.At) - 1
		first, last := time.UnixMilli(got.At[0]), time.UnixMilli(got.At[n])
		if n >= samplesMax || len(curve.Size) != n+1 || last != now {
			t.Fatalf("after %v: %d looks, %d sizes, the last at %v", lived, n+1, len(curve.Size), last)
		}
		if last.Sub(first) < min(lived/2, 50*time.Minute)-2*time.Second {
			t.Fatalf("after %v the curve covers %v", lived, last.Sub(first))
		}
		day := got.Day
		if covers := time.UnixMilli(day.At[len(day.At)-1]).Sub(time.UnixMilli(day.At[0])); covers < min(lived, 23*time.Hour)/2-time.Hour || len(day.At) != len(day.Events) {
			t.Fatalf("after %v the day's curve covers %v", lived, covers)
		}
		if lived > 24*time.Hour && lived < 25*time.Hour {
			continue // the increase while the node was down is unknown
		}
		if n > 0 && curve.Entered[n] != uint64((got.At[n]-got.At[n-1])/1000) {
			t.Fatalf("after %v the last bar says that %d entered in %d ms", lived, curve.Entered[n], got.At[n]-got.At[n-1])
		}
		moved, span := p.Recent(now, at(now))
		if entered, exited := moved("steady"); entered != uint64(span/time.Second) || exited > entered/2+1 {
			t.Fatalf("after %v: %d entered and %d left in %v", lived, entered, exited, span)
		}
	}
	p.add(start.Add(50*time.Hour), &AllCounts{Audiences: map[membership.AudienceKey]actors.AudienceCounts{"new": {Members: 7, Entered: 900}}}, 0)
	if got := p.Sizes(""); got.Audiences["steady"] != nil || got.Audiences["new"].Entered[0] != 0 {
		t.Errorf("an audience that has gone is kept, or one that is new has a past: %+v", got.Audiences)
	}
}

// TestQuiet: an audience is quiet from a day after its last entry until the next, also across a restart. One
// that never had an entry is not quiet.
func TestQuiet(t *testing.T) {
	t.Parallel()
	p, start := newTrend(), time.UnixMilli(1_000_000)
	look := func(after time.Duration, entered uint64) map[membership.AudienceKey]int64 {
		p.add(start.Add(after), &AllCounts{Audiences: map[membership.AudienceKey]actors.AudienceCounts{"sale": {Entered: entered}, "never": {}}}, 0)
		return p.Sizes("").Quiet
	}
	look(0, 1)
	look(time.Hour, 2)
	if got := look(24*time.Hour, 2); len(got) != 0 {
		t.Errorf("23 hours after the last entry these are quiet: %v", got)
	}
	stored, err := p.encode()
	if err != nil {
		t.Fatal(err)
	}
	p = newTrend()
	p.restore(stored)
	look(24*time.Hour+time.Minute, 2) // counted by other nodes before this one's sample
	if got := look(25*time.Hour, 2); len(got) != 1 || got["sale"] != start.Add(time.Hour).UnixMilli() {
		t.Errorf("a day after the last entry these are quiet: %v", got)
	}
	if got := look(26*time.Hour, 3); len(got) != 0 {
		t.Errorf("after another entry these are quiet: %v", got)
	}
}

// TestTrendOfMany: with more than tracksMax audiences, recent entries and exits are still known.
func TestTrendOfMany(t *testing.T) {
	t.Parallel()
	p, start := newTrend(), time.UnixMilli(1_000_000)
	at := func(minute int) *AllCounts {
		all := make(map[membership.AudienceKey]actors.AudienceCounts)
		for i := range tracksMax + 1 {
			all[membership.AudienceKey(strconv.Itoa(i))] = actors.AudienceCounts{Entered: uint64(i * minute), Exited: uint64(minute)}
		}
		return &AllCounts{Audiences: all}
	}
	for minute := range 30 {
		now := start.Add(time.Duration(minute) * time.Minute)
		p.add(now, at(minute), 0)
		moved, span := p.Recent(now, at(minute))
		over := uint64(span / time.Minute)
		if entered, exited := moved("7"); entered != 7*over || exited != over || int(over) < min(minute, 5) || over > 10 {
			t.Fatalf("after %d minutes: %d entered and %d left in %v", minute, entered, exited, span)
		}
	}
}
