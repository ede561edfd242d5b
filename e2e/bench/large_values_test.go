package bench_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// largeValue is a kind of value with the largest input that it can be given.
type largeValue struct {
	name        string
	definitions string   // the attribute x depends on the large input
	large       []string // members of the first events
	ordinary    string   // members of the others; # is the event's number
}

// fill joins copies of a member, in which # counts up, until they have nearly so many bytes.
func fill(size int, member string, from int) string {
	var members []string
	for ; size > 300; size -= len(members[len(members)-1]) + 1 {
		members = append(members, strings.ReplaceAll(member, "#", fmt.Sprint(from+len(members))))
	}
	return strings.Join(members, ",")
}

func largeValues() []largeValue {
	view := func(p string) string { return `"event":"View","properties":{"p":` + p + `,"n":1}` }
	identify := func(traits string) string { return `"type":"identify","traits":{` + traits + `}` }
	value := func(v string) string { return "- {attribute: x, public: true, value: " + v + "}\n" }
	var objects, texts []string
	for i := range 4 { // together they are just within one value's size limit
		objects = append(objects, view("{"+fill(11_000, `"k#":1`, 1000*i)+"}"))
		texts = append(texts, view(`"`+strings.Repeat(fmt.Sprint(i), 15_000)+`"`))
	}
	numbers := []string{view("[" + fill(rules.EventMax, "#", 0) + "]")}
	rows := "[" + fill(rules.EventMax, `{"id":#,"n":1,"due":"2099-01-01"}`, 0) + "]"
	traitRows, eventRows := []string{identify(`"rows":` + rows)}, []string{view(rows)}
	few, many := view(`"p"`), view(`"p#"`)
	late := few + `,"timestamp":"` + time.Now().Add(-time.Minute).UTC().Format(time.RFC3339) + `"` // leaves the context
	const (
		some  = "- {attribute: rows, value: {trait: rows, some: {n: 1}}}\n"
		views = "- {attribute: views, public: true, value: {event: View, within: 7d}}\n"
	)
	all := []largeValue{
		{"count", value("{event: View, within: 7d}"), objects, many},
		{"last", value("{last: p, of: View, within: 7d}"), eventRows, `"event":"View"`},
		{"last-some", value("{last: p, of: View, within: 7d, some: {n: 1}}"), eventRows, `"event":"View"`},
		{"first", value("{first: p, of: View, within: 7d}"), objects, few},
		{"first-lifetime", value("{first: p, of: View, within: lifetime}"), numbers, many},
		{"keep-objects", value("{last: p, of: View, keep: 5, within: 7d}"), objects, few},
		{"keep-texts", value("{last: p, of: View, keep: 5, within: 7d}"), texts, few},
		{"keep-100", value("{last: p, of: View, keep: 100, within: 7d}"), numbers, many},
		{"per-numbers", value("{event: View, per: p, within: 7d}"), numbers, many},
		{"per-texts", value("{event: View, per: p, within: 7d}"), texts, few},
		{"per-sum", value("{sum: n, of: View, per: p, keep: 3, within: 7d}"), numbers, many},
		{"per-calendar", value("{max: p, of: View, per: {calendar: day}, within: 7d}"), numbers, view("#")},
		{"trait", value("{trait: rows}"), traitRows, many},
		{"trait-path", value("{trait: rows.id}"), traitRows, many},
		{"trait-some", value("{trait: rows, some: {n: 1}}"), traitRows, many},
		{"trait-dates", value("{trait: rows, some: {due: {within_next: 36500d}}}"), traitRows, identify(`"plan":"p#"`)},
		{"trait-names", value("{trait: k1}"), []string{identify(fill(24_000, `"k#":true`, 0))}, identify(`"plan":"p#"`)},
		{"context", value("{context: rows, some: {n: 1}}"), []string{`"event":"View","context":{"rows":` + rows + `}`}, late},
		{"session", value("{session: entry.page}"), []string{`"type":"page","properties":{"path":"/` + strings.Repeat("x", 32_000) + `"}`}, many},
		{"formula", some + value("{formula: 'rows.filter(r, r.id > 9.0).size()'}"), traitRows, many},
		{"formula-mixed", some + value("{formula: 'double(rows.filter(r, r.id > 9.0).size()) * views'}"), traitRows, many},
		{"formula-list", some + value("{formula: 'views > 0.0 ? rows : []'}"), traitRows, many},
		{"condition", some + value("{formula: 'views > 0.0 ? rows : []'}") + "- {audience: a, when: {attribute: x, some: {id: -1}}}\n", traitRows, many},
		{
			"sequence-absence", value("{event: View, within: 7d}") +
				"- {audience: a, when: {sequence: [{as: c, event: Cart}, {absent: View, where: {p: {ref: c.p}}, for: 1h}], lasts: 1d}}\n",
			slices.Repeat([]string{strings.Replace(numbers[0], "View", "Cart", 1)}, 4), many,
		},
		{"condition-first", value("{first: p, of: View}") + "- {audience: a, when: {first: p, of: View, eq: -1, within: 7d}}\n", slices.Repeat(numbers, 4), many},
		{"observed", value("{first: p, of: View}") + "- {audience: a, when: {all: [{first: p, of: View, within: 7d, exists: true}, {last: p, of: View, matches: '[02468]$'}]}}\n", objects, many},
	}
	for _, kind := range []string{"sum", "avg", "min", "max", "distinct"} {
		all = append(all, largeValue{kind, value("{" + kind + ": p, of: View, within: 7d}"), numbers, view("#")})
	}
	for i := range all { // every ordinary event changes some public attribute
		all[i].definitions += views + "- {attribute: plan, public: true, value: {trait: plan}}\n"
	}
	return all
}

// BenchmarkLargeValues sends one visitor's large events, and then b.N ordinary ones. It reports
// the CPU time of the whole node, and its ratio to that of a node with one plain count that gets
// only the ordinary events. The target is at most 3.
func BenchmarkLargeValues(b *testing.B) {
	for _, v := range largeValues() {
		b.Run(v.name, func(b *testing.B) {
			var events []workload.Event
			for i, members := range append(slices.Clone(v.large), slices.Repeat([]string{v.ordinary}, b.N)...) {
				id := fmt.Sprint(i)
				payload := fmt.Appendf(nil, `{"anonymousId":"a","origin":"public","messageId":%q,%s}`, id, strings.ReplaceAll(members, "#", id))
				events = append(events, workload.Event{Key: "a", Subject: subject.Events("a"), Payload: payload, ID: id})
			}
			plain, _ := costOf(b, "{audience: a, when: {event: View, count: 3, within: 7d}}", events[len(v.large):])
			used, profile := costOf(b, v.definitions, events)
			if profile.Values["x"] == nil {
				b.Errorf("x is missing from %.200v", fmt.Sprint(profile.Values))
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(used.Microseconds())/float64(len(events)), "cpu-us/event")
			b.ReportMetric(float64(used)/float64(plain), "x-count")
		})
	}
}

// costOf returns the CPU time that a new node needs for the events of one user, and their profile.
func costOf(b *testing.B, definitions string, events []workload.Event) (time.Duration, *usher.Profile) {
	b.Helper()
	defs, err := rules.Parse("", []byte(definitions))
	testutil.Must(b, err)
	n := startNode(b, node.Config{Installation: bus.Installation{Partitions: 1}, Audiences: defs})
	runtime.GC()
	used := processorTime(b)
	publishAll(b, n.client, events)
	n.await(b, func() bool { return n.done(len(events)) })
	used = processorTime(b) - used
	if rejected := n.Status().Total.Rejected; rejected > 0 {
		b.Errorf("%d events were rejected", rejected)
	}
	client, err := usher.Connect(n.URL())
	testutil.Must(b, err)
	defer client.Close()
	profile, err := client.Profile(b.Context(), events[0].Key)
	testutil.Must(b, err)
	return used, profile
}
