package intake

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// second returns an instant of a test's timeline.
func second(n int) time.Time { return time.Unix(1_800_000_000+int64(n), 0) }

func between(began, ended int, cause Cause) Gap {
	return Gap{Began: second(began), Ended: second(ended), Cause: cause}
}

var (
	byNodes = Cause{Nodes: true}
	byLog   = Cause{Log: true}
	byA     = Cause{Forwarder: "a"}
)

func TestWaitUntil(t *testing.T) {
	t.Parallel()
	minute := State{Resumed: second(60), Past: between(0, 60, byNodes)}
	for name, c := range map[string]struct {
		state                  State
		stored, deadline, want int // a deadline of 0 is none
	}{
		"stored before the gap":              {minute, -10, 0, 120},
		"stored at its end":                  {minute, 60, 0, 120},
		"stored just after it":               {minute, 70, 0, 120},
		"a second costs a second":            {State{Past: between(0, 1, byLog)}, 1, 0, 2},
		"an hour costs five minutes":         {State{Past: between(0, 3600, byLog)}, 3600, 0, 3900},
		"half the time to a deadline":        {minute, 60, 100, 80},
		"the half counts from the gap's end": {minute, -10, 100, 80},
		"or from the entry":                  {minute, 80, 100, 90},
		"a distant deadline":                 {minute, 60, 1000, 120},
		"a deadline that had passed":         {minute, 60, 50, 120},
		"an open gap":                        {State{OpenSince: second(0)}, 10, 0, 310},
		"an open gap, and a deadline":        {State{OpenSince: second(0)}, 10, 30, 20},
		"a later gap adds no time":           {State{OpenSince: second(200)}, 10, 0, 310},
		"nor takes a second half":            {State{Past: between(15, 25, byA)}, 10, 50, 30},
		"a restart begins the bound again":   {State{Resumed: second(900), OpenSince: second(0)}, 10, 0, 1200},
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
	if s := r.state(r.Renewed); s.Past != past || !s.OpenSince.Equal(openSince) {
		t.Errorf("got the past gap %#v and one open since %v, want %#v and %v", s.Past, s.OpenSince, past, openSince)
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
		expect(t, renewals(r, 41, 42, false, "a"), between(11, 40, byLog), none)
	})
	t.Run("one failed check is no gap", func(t *testing.T) {
		r := renewals(running, 11, 11, true, "a")
		expect(t, renewals(r, 12, 12, false, "a"), Gap{}, none)
	})
	t.Run("an election prolongs an outage", func(t *testing.T) {
		r := running.renewed(&observation{now: second(71), unwatched: time.Minute, refusing: true})
		r = renewals(r, 72, 75, true, "a")
		expect(t, renewals(r, 76, 76, false, "a"), between(11, 75, byLog), none)
	})
	t.Run("a short gap does not end the wait for a long one", func(t *testing.T) {
		r := running.renewed(&observation{now: second(71), unwatched: time.Minute})
		r = r.renewed(&observation{now: second(74), unwatched: 2 * time.Second})
		expect(t, r, between(11, 71, byNodes), none)
	})
	t.Run("a slow check is no time without a node", func(t *testing.T) {
		r := running.renewed(&observation{now: second(13), unwatched: 2 * time.Second, checking: 2 * time.Second, refusing: true})
		if !r.Resumed.IsZero() {
			t.Errorf("got the nodes resumed at %v, want no new bound for the entries", r.Resumed)
		}
	})
	t.Run("a forwarder is silent", func(t *testing.T) {
		r := renewals(running, 11, 40, false, "b")
		expect(t, r, Gap{}, second(10))
		expect(t, renewals(r, 41, 42, false, "a", "b"), between(11, 41, byA), none)
	})
	t.Run("a forwarder is unheard while no node runs", func(t *testing.T) {
		r := running.renewed(&observation{now: second(71), unwatched: time.Minute})
		expect(t, r, between(11, 71, byNodes), none)
		expect(t, renewals(r, 72, 72, false, "a"), between(11, 71, byNodes), none)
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
		r = renewals(renewals(r, 12, 400, false, "a"), 401, 401, false, "a", "new")
		if got := r.forwarderNames(); len(got) != forwardersMax || !slices.Contains(got, "a") || !slices.Contains(got, "new") {
			t.Errorf("got the forwarders %v, want the new one in place of a silent one", got)
		}
	})
}

func TestOnlyARetiredForwarderStartsWithoutAGap(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * 3600
	var none time.Time
	stopped := func() *record { return renewals(renewals(new(record), 0, 10, false, "a"), 11, 20, false) }

	r := renewals(stopped(), week, week, false)
	expect(t, r, Gap{}, none)
	expect(t, renewals(r, week+1, week+1, false, "a"), between(11, week+1, byA), none)

	r = stopped()
	r.retire("a", second(20))
	expect(t, r, Gap{}, none)
	r = renewals(r, 21, 30, false, "b")
	r = renewals(r, 31, 31, false, "a", "b")
	expect(t, r, Gap{}, none)
	expect(t, renewals(r, 32, 40, false, "b"), Gap{}, second(31))
}

func TestLastAnnouncementDoesNotUndoARetirement(t *testing.T) {
	t.Parallel()
	r := renewals(new(record), 0, 10, false, "a")
	r.retire("a", second(10))
	r = r.renewed(&observation{now: second(11), heard: map[string]time.Time{"a": second(10)}})
	expect(t, renewals(r, 12, 20, false), Gap{}, time.Time{})
}

func TestRetirementEndsNoOtherWait(t *testing.T) {
	t.Parallel()
	r := renewals(renewals(new(record), 0, 10, false, "a"), 11, 200, false)
	r = r.renewed(&observation{now: second(261), unwatched: time.Minute})
	r = renewals(r, 262, 262, false, "a")
	expect(t, r, between(71, 262, byA), time.Time{})
	r.retire("a", second(262))
	expect(t, r, between(201, 261, byNodes), time.Time{})
}

// The forwarder runs for 3 seconds of every 10, so some gap holds entries at all times.
func TestFailingForwarderHoldsAnEntryOnlyUpToItsBound(t *testing.T) {
	t.Parallel()
	const stored = 25
	for maxAge, want := range map[int]int{0: stored + 300, 60: stored + 30} {
		var deadline time.Time
		if maxAge > 0 {
			deadline = second(stored + maxAge)
		}
		r, n := new(record), 0
		for ; n < 1000; n++ {
			if n%10 < 3 {
				r = renewals(r, n, n, false, "a")
			} else {
				r = renewals(r, n, n, false)
			}
			if n >= stored && r.state(second(n)).Hold(second(stored), deadline) == nil {
				break
			}
		}
		if n != want {
			t.Errorf("with a max_age of %d s: got the release at second %d, want %d", maxAge, n, want)
		}
	}
}

func TestHoldNamesItsCause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state State
		want  Hold
	}{
		{State{Past: between(0, 60, byNodes)}, Hold{Reason: "no node reported that it was serving from 08:00:00 to 08:01:00 UTC (1m0s)", Until: second(120)}},
		{State{Past: between(0, 60, byLog)}, Hold{Reason: "a log refused events from 08:00:00 to 08:01:00 UTC (1m0s)", Until: second(120)}},
		{State{Past: between(0, 60, byA)}, Hold{Reason: "the forwarder a did not work from 08:00:00 to 08:01:00 UTC (1m0s)", Until: second(120)}},
		{State{Past: between(0, 60, Cause{})}, Hold{Reason: "events could not be stored or forwarded from 08:00:00 to 08:01:00 UTC (1m0s)", Until: second(120)}},
		{
			State{Past: between(-86400, 60, byLog)},
			Hold{Reason: "a log refused events from 2027-01-14 08:00:00 to 2027-01-15 08:01:00 UTC (24h1m0s)", Until: second(360)},
		},
		{State{OpenSince: second(0), OpenCause: byLog}, Hold{Reason: "a log is full or has no leader", Until: second(370), Open: true}},
		{
			State{OpenSince: second(0), OpenCause: byA},
			Hold{Reason: "the forwarder a has stopped or cannot store", Until: second(370), Open: true, Forwarder: "a"},
		},
	} {
		c.state.Now, c.want.Until = second(80), c.want.Until.UTC()
		if got := c.state.Hold(second(70)); got == nil || *got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
