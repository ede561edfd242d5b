package pipeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// faultMargin is how long before a fault a result may still be on its way to storage, and how long after it a
// client may still be reconnecting.
const faultMargin = 3 * time.Second

// rows is the ledger's content. Its times count from the start of the test.
type rows struct {
	events []event   // in the order of writing
	runs   []*run    // in the order of their beginning
	faults []*outage // kills and cuts; no other operation excuses anything
}

// event is a message that the producer has written. Each one causes one transition of its user.
type event struct {
	id, user string
	written  time.Duration
	// deadLetter is set if its handler fails at every attempt before a redrive.
	deadLetter bool
}

type result string

const (
	running     result = "still running"
	succeeded   result = "succeeded"
	failed      result = "failed"
	interrupted result = "interrupted" // its context or its process ended
)

// run is one call of a handler.
type run struct {
	transition, event, user string
	n                       uint64 // the transition's number among its user's
	worker, node            string
	handedOut, began, ended time.Duration
	result                  result
}

// outage is a period in which a process was dead or cut off.
type outage struct {
	process  string
	from, to time.Duration
}

func (e event) String() string {
	return fmt.Sprintf("%s: event %s of %s written", seconds(e.written), e.id, e.user)
}

func (r *run) String() string {
	return fmt.Sprintf("%s to %s: %s n=%d (event %s, transition %.8s) from %s to %s, %s",
		seconds(r.began), seconds(r.ended), r.user, r.n, r.event, r.transition, r.node, r.worker, r.result)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%7.3fs", d.Seconds()) }

type offence string

const (
	unhandled    offence = "not handled"
	unwritten    offence = "handled but never written"
	countedTwice offence = "counted twice"
	repeated     offence = "handled twice"
	overlapping  offence = "overlap"
	swapped      offence = "out of order"
)

// finding is an offence with the rows that show it.
type finding struct {
	offence offence
	rows    []fmt.Stringer
}

func (f finding) String() string {
	lines := []string{string(f.offence) + ":"}
	for _, row := range f.rows {
		lines = append(lines, "  "+row.String())
	}
	return strings.Join(lines, "\n")
}

// judge returns every offence that has no excuse.
func judge(l rows) (findings []finding) {
	for _, e := range l.unhandled() {
		f := finding{offence: unhandled, rows: []fmt.Stringer{e}}
		for _, r := range l.runsOf(e) {
			f.rows = append(f.rows, r)
		}
		findings = append(findings, f)
	}
	for i, later := range l.runs {
		if !slices.ContainsFunc(l.events, later.handles) {
			findings = append(findings, finding{offence: unwritten, rows: []fmt.Stringer{later}})
		}
		for _, earlier := range l.runs[:i] {
			if o := l.judgePair(earlier, later); o != "" {
				findings = append(findings, finding{offence: o, rows: []fmt.Stringer{earlier, later}})
			}
		}
	}
	return findings
}

func (r *run) handles(e event) bool { return r.event == e.id && r.user == e.user }

func (l rows) runsOf(e event) (runs []*run) {
	for _, r := range l.runs {
		if r.handles(e) {
			runs = append(runs, r)
		}
	}
	return runs
}

// unhandled returns the events for which no handler has succeeded. A redrive rightly drops a dead letter whose
// user has had a later transition.
func (l rows) unhandled() (events []event) {
	for _, e := range l.events {
		runs := l.runsOf(e)
		handled := slices.ContainsFunc(runs, func(r *run) bool { return r.result == succeeded })
		dropped := e.deadLetter && len(runs) > 0 && l.superseded(runs[0])
		if !handled && !dropped {
			events = append(events, e)
		}
	}
	return events
}

func (l rows) superseded(r *run) bool {
	return slices.ContainsFunc(l.runs, func(other *run) bool { return other.user == r.user && other.n > r.n })
}

// judgePair returns what is wrong with two runs, or "".
func (l rows) judgePair(earlier, later *run) offence {
	same := earlier.transition == later.transition
	switch {
	case earlier.user != later.user:
		return ""
	case earlier.event == later.event && !same:
		return countedTwice
	case l.disturbed(earlier), l.disturbed(later):
		return ""
	case same && earlier.result != failed:
		return repeated
	case earlier.result == running, later.began < earlier.ended:
		return overlapping
	case later.n < earlier.n:
		return swapped
	}
	return ""
}

// disturbed reports whether a run's worker or node had an outage between the hand-out and the stored result.
func (l rows) disturbed(r *run) bool {
	return slices.ContainsFunc(l.faults, func(o *outage) bool {
		own := o.process == r.worker || o.process == r.node
		return own && o.from <= r.ended+faultMargin && r.handedOut <= o.to+faultMargin
	})
}

func TestJudge(t *testing.T) {
	t.Parallel()
	instant := func(n int) time.Duration { return time.Duration(n) * time.Second }
	// ann returns a run of Ann's nth transition, which her nth event caused.
	ann := func(n uint64, worker string, began, ended int, r result) *run {
		return &run{
			transition: fmt.Sprint("t", n), event: fmt.Sprint("e", n), user: "ann", n: n, worker: worker, node: "node-of-" + worker,
			handedOut: instant(began), began: instant(began), ended: instant(ended), result: r,
		}
	}
	down := func(process string, at int) []*outage {
		return []*outage{{process: process, from: instant(at), to: instant(at)}}
	}
	one := []event{{id: "e1", user: "ann"}}
	two := []event{{id: "e1", user: "ann"}, {id: "e2", user: "ann"}}
	dead := []event{{id: "e1", user: "ann", deadLetter: true}, {id: "e2", user: "ann"}}
	first, again, second := ann(1, "a", 10, 12, succeeded), ann(1, "b", 20, 21, succeeded), ann(2, "b", 13, 14, succeeded)
	failure, early := ann(1, "a", 10, 12, failed), ann(2, "b", 11, 14, succeeded)
	recounted := ann(2, "b", 13, 14, succeeded)
	recounted.event = "e1"

	for name, c := range map[string]struct {
		rows rows
		want offence
	}{
		"in turn":                        {rows{two, []*run{first, second}, nil}, ""},
		"lost":                           {rows{two, []*run{first}, down("a", 11)}, unhandled},
		"never succeeded":                {rows{two, []*run{failure, second}, nil}, unhandled},
		"superseded dead letter":         {rows{dead, []*run{failure, second}, nil}, ""},
		"dead letter left":               {rows{dead[:1], []*run{failure}, nil}, unhandled},
		"dead letter that nobody saw":    {rows{dead, []*run{second}, nil}, unhandled},
		"invented":                       {rows{one, []*run{first, second}, nil}, unwritten},
		"counted twice in a fault":       {rows{one, []*run{first, recounted}, down("a", 11)}, countedTwice},
		"repeat":                         {rows{one, []*run{first, again}, nil}, repeated},
		"repeat after a failure":         {rows{one, []*run{failure, again}, nil}, ""},
		"repeat after an interruption":   {rows{one, []*run{ann(1, "a", 10, 12, interrupted), again}, nil}, repeated},
		"repeat after the worker's kill": {rows{one, []*run{first, again}, down("a", 13)}, ""},
		"repeat after the node's kill":   {rows{one, []*run{first, again}, down("node-of-a", 11)}, ""},
		"repeat by a cut-off worker":     {rows{one, []*run{first, again}, down("b", 19)}, ""},
		"repeat after another's kill":    {rows{one, []*run{first, again}, down("c", 11)}, repeated},
		"repeat after an earlier kill":   {rows{one, []*run{first, again}, down("a", 5)}, repeated},
		"repeat after a later kill":      {rows{one, []*run{first, again}, down("a", 17)}, repeated},
		"overlap":                        {rows{two, []*run{first, early}, nil}, overlapping},
		"overlap with a failure":         {rows{dead, []*run{failure, early}, nil}, overlapping},
		"overlap in a cut":               {rows{two, []*run{first, early}, down("a", 10)}, ""},
		"swap":                           {rows{two, []*run{second, again}, nil}, swapped},
	} {
		var got offence
		findings := judge(c.rows)
		if len(findings) > 0 {
			got = findings[0].offence
		}
		if got != c.want || len(findings) > 1 {
			t.Errorf("%s: got %v, want %q", name, findings, c.want)
		}
	}
}
