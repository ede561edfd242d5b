package session_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	nearQuota = `
- {attribute: used, value: {event: A, within: {this: month}}}
- {audience: near-quota, when: {formula: used >= 0.8 * double(quota), with: {quota: {trait: quota}}}}
`
	usageHalved = `
- {attribute: used, value: {event: A, within: 14d}}
- {audience: usage-halved, when: {formula: week < 0.5 * (used - week), with: {week: {event: A, within: 7d}}}, linger: 1h}
`
	monthMillis = 31 * 24 * 60 * 60 * 1000
)

// busyKey is a key that gets an event at regular intervals, from the start of a month of 31 days.
type busyKey struct {
	*valuesRun
	event       *rules.Event
	scratch     session.Scratch
	sent        int
	transitions []string // such as "entered 8000", with the number of events so far
}

func newBusyKey(tb testing.TB, definitions string, quota int) *busyKey {
	tb.Helper()
	k := &busyKey{valuesRun: newValuesRun(tb, definitions, session.Config{})}
	k.at = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	k.valuesRun.send(`"type":"identify","traits":{"quota":%d}`, quota)
	event, err := k.s.Rules().DecodeEvent([]byte(`{"userId":"u","event":"A","properties":{"n":1.25}}`), membership.JSON)
	if err != nil {
		tb.Fatal(err)
	}
	k.event = event
	return k
}

// send applies n events, each gap milliseconds after the last.
func (k *busyKey) send(n int, gap int64) {
	for range n {
		k.at, k.seq, k.sent = k.at+gap, k.seq+1, k.sent+1
		out, err := k.s.StepIn(&k.scratch, k.ev, rules.Input{Kind: rules.EventInput, At: k.at, Seq: k.seq, Event: k.event})
		if err != nil {
			k.tb.Fatal(err)
		}
		for _, t := range out.Transitions {
			k.transitions = append(k.transitions, fmt.Sprint(t.Kind, " ", k.sent))
		}
	}
}

func TestQuotaBeyondTheLimitOfEvents(t *testing.T) {
	t.Parallel()
	k := newBusyKey(t, nearQuota, 10_000)
	k.send(12_000, 200_000)
	if p := k.profile(false); p.Values["used"] != 12_000.0 || p.Inexact != nil || k.ev.Inexact() != nil {
		t.Errorf("got %v, inexact %v; want exactly 12000", p.Values, p.Inexact)
	}
	k.send(1, monthMillis/2)
	if want := []string{"entered 8000", "exited 12001"}; !slices.Equal(k.transitions, want) {
		t.Errorf("got %v, want %v", k.transitions, want)
	}
}

func TestUsageHalvedBeyondTheLimitOfEvents(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * 60 * 60 * 1000
	k := newBusyKey(t, usageHalved, 0)
	k.send(12_000, week/6000)
	if k.transitions != nil {
		t.Fatalf("steady use: got %v", k.transitions)
	}
	k.send(1500, week/1500)
	if len(k.transitions) != 1 {
		t.Errorf("after a fall from 6,000 to 1,500: got %v, want one entry", k.transitions)
	}
}

func TestStepNamesInexactDefinitions(t *testing.T) {
	t.Parallel()
	k := newBusyKey(t, `
- {attribute: hourly, value: {event: A, within: 1h}}
- {attribute: daily, value: {event: A, within: 1d}}
- {audience: reader, when: {attribute: hourly, gte: 5000}}
- {audience: summing, when: {sum: n, of: A, within: 1h, gte: 9000}}
- {audience: exact, when: {attribute: daily, gte: 5000}}
`, 0)
	k.send(keptMax, 1)
	if got := k.ev.Inexact(); got != nil {
		t.Errorf("at the limit: got %v, want none", got)
	}
	k.send(1, 1)
	want := []membership.AudienceKey{"attribute:hourly", "reader", "summing"}
	if got := slices.Sorted(slices.Values(k.ev.Inexact())); !slices.Equal(got, want) {
		t.Errorf("beyond the limit: got %v, want %v", got, want)
	}
	k.send(1, 2*60*60*1000) // its step also fires the deadlines in between
	k.send(1, 1)
	if got := k.ev.Inexact(); got != nil {
		t.Errorf("after the window: got %v, want none", got)
	}
}

// A node forgets the inexact definitions at a restart and at an edit, so any evaluation must name them again.
func TestAnyStepOfTheKeyNamesItsInexactDefinitions(t *testing.T) {
	t.Parallel()
	k := newBusyKey(t, `
- {attribute: hourly, value: {event: A, within: 1h}}
- {audience: inline, when: {formula: n > 5000.0, with: {n: {sum: n, of: A, within: 2h}}}}
- {audience: summing, when: {sum: n, of: A, within: 1h, gte: 9000}}
`, 0)
	k.send(keptMax+1, 1)
	want := []membership.AudienceKey{"attribute:hourly", "inline", "summing"}
	for _, message := range []string{`"event":"Other"`, `"type":"identify","traits":{"plan":"pro"}`} {
		k.valuesRun.send("%s", message)
		if got := slices.Compact(slices.Sorted(slices.Values(k.ev.Inexact()))); !slices.Equal(got, want) {
			t.Errorf("after %s: got %v, want %v", message, got, want)
		}
	}
}
