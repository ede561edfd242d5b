package intake

import (
	"fmt"
	"testing"
	"time"
)

// second returns an instant of a test's timeline.
func second(n int) time.Time { return time.Unix(1_800_000_000+int64(n), 0) }

func between(began, ended int) Gap { return Gap{Began: second(began), Ended: second(ended)} }

func TestWaitUntil(t *testing.T) {
	t.Parallel()
	minute := State{Past: between(0, 60)}
	for name, c := range map[string]struct {
		state                  State
		stored, deadline, want int // a deadline of 0 is none
	}{
		"stored before the gap":              {minute, -10, 0, 120},
		"stored at its end":                  {minute, 60, 0, 120},
		"stored just after it":               {minute, 70, 0, 120},
		"a second costs a second":            {State{Past: between(0, 1)}, 1, 0, 2},
		"an hour costs five minutes":         {State{Past: between(0, 3600)}, 3600, 0, 3900},
		"half the time to a deadline":        {minute, 60, 100, 80},
		"the half counts from the gap's end": {minute, -10, 100, 80},
		"or from the entry":                  {minute, 80, 100, 90},
		"a distant deadline":                 {minute, 60, 1000, 120},
		"a deadline that had passed":         {minute, 60, 50, 120},
		"an open gap":                        {State{OpenSince: second(0)}, 10, 0, 310},
		"an open gap, and a deadline":        {State{OpenSince: second(0)}, 10, 30, 20},
	} {
		var deadline time.Time
		if c.deadline != 0 {
			deadline = second(c.deadline)
		}
		if got := c.state.WaitUntil(second(c.stored), deadline); !got.Equal(second(c.want)) {
			t.Errorf("%s: got second %v, want %d", name, got.Sub(second(0)).Seconds(), c.want)
		}
	}
}

// renewals renews a record at each second of a period, with the forwarders that were just heard.
func renewals(r *record, from, to int, refusing bool, heard ...string) *record {
	for n := from; n <= to; n++ {
		o := &observation{now: second(n), refusing: refusing, heard: map[string]time.Time{}}
		for _, name := range heard {
			o.heard[name] = o.now
		}
		r = r.renewed(o)
	}
	return r
}

func expect(t *testing.T, r *record, past Gap, openSince time.Time) {
	t.Helper()
	if since, _ := r.open(); r.Past != past || !since.Equal(openSince) {
		t.Errorf("got the past gap %v and one open since %v, want %v and %v", r.Past, since, past, openSince)
	}
}

func TestRecord(t *testing.T) {
	t.Parallel()
	var none time.Time
	running := renewals(new(record), 0, 10, false, "a")

	t.Run("a quiet site has no gap", func(t *testing.T) {
		expect(t, renewals(running, 11, 1000, false, "a"), Gap{}, none)
	})
	t.Run("a log refuses events", func(t *testing.T) {
		r := renewals(running, 11, 40, true, "a")
		expect(t, r, Gap{}, second(11))
		expect(t, renewals(r, 41, 42, false, "a"), between(11, 40), none)
	})
	t.Run("one failed check is no gap", func(t *testing.T) {
		r := renewals(running, 11, 11, true, "a")
		expect(t, renewals(r, 12, 12, false, "a"), Gap{}, none)
	})
	t.Run("an election prolongs an outage", func(t *testing.T) {
		r := running.renewed(&observation{now: second(71), unwatched: time.Minute, refusing: true})
		r = renewals(r, 72, 75, true, "a")
		expect(t, renewals(r, 76, 76, false, "a"), between(11, 75), none)
	})
	t.Run("a short gap does not end the wait for a long one", func(t *testing.T) {
		r := running.renewed(&observation{now: second(71), unwatched: time.Minute, silences: []Gap{between(11, 60), between(68, 71)}})
		expect(t, r, between(11, 60), none)
	})
	t.Run("a forwarder is silent", func(t *testing.T) {
		r := renewals(running, 11, 40, false, "b")
		expect(t, r, Gap{}, second(10))
		expect(t, renewals(r, 41, 42, false, "a", "b"), between(11, 41), none)
	})
	t.Run("a forwarder is retired, and returns", func(t *testing.T) {
		r := renewals(running, 11, 310, false)
		expect(t, r, Gap{}, none)
		expect(t, renewals(r, 311, 311, false, "a"), between(11, 311), none)
	})
	t.Run("a forwarder is forgotten", func(t *testing.T) {
		day := 10 + int(forwarderKept.Seconds())
		expect(t, renewals(renewals(running, day, day, false), day+1, day+1, false, "a"), Gap{}, none)
	})
	t.Run("a forwarder is unheard while no node runs", func(t *testing.T) {
		r := running.renewed(&observation{now: second(71), unwatched: time.Minute})
		expect(t, r, Gap{}, none)
		expect(t, renewals(r, 72, 72, false, "a"), Gap{}, none)
	})
	t.Run("the clock is set back", func(t *testing.T) {
		r := renewals(renewals(running, 11, 40, true, "a"), 41, 41, false, "a")
		expect(t, renewals(r, -3600, -3590, false, "a"), Gap{}, none)
	})
	t.Run("the forwarders are bounded", func(t *testing.T) {
		r := running
		for n := range 2 * forwardersMax {
			r = renewals(r, 11, 11, false, fmt.Sprint(n))
		}
		if got := len(r.Forwarders); got != forwardersMax {
			t.Errorf("got %d forwarders, want %d", got, forwardersMax)
		}
	})
}
