//go:build unix

package session_test

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const viewThenAdd = "{as: v, event: View}, {event: Add, where: {sku: {ref: v.sku}}}"

// cartAfterRemovals makes every event of a burst a transition.
const cartAfterRemovals = `{sum: {formula: "event == 'Add' ? -properties.price : properties.price"}, of: [View, Add], since: Buy, per: sku, gt: 0, within: 7d}`

// burstConditions has every kind of condition, in the forms that remember most.
func burstConditions() [][2]string {
	return [][2]string{
		{"count", `{event: "*", count: {between: [2, 9000]}, within: 15m}`},
		{"count-session", `{event: "*", count: 9000, since: Buy}`},
		{"count-cel", `{event: "*", where: "properties.price > 1.0", count: 9000, within: lifetime}`},
		{"sum", `{sum: price, of: "*", gte: 1000000, within: 15m}`},
		{"sum-session", `{sum: price, of: "*", gte: 100}`},
		{"sum-lifetime", `{sum: price, of: "*", gte: 100, within: lifetime}`},
		{"sum-sliding", `{sum: price, of: "*", gte: 1000000, within: 20s}`},
		{"avg", `{avg: price, of: "*", gte: 1, within: 15m}`},
		{"min", `{min: rank, of: "*", lt: 9000, within: 15m}`},
		{"max", `{max: fall, of: "*", lt: 9000, within: 15m}`},
		{"distinct", `{distinct: rank, of: "*", gte: 9000, within: 15m}`},
		{"distinct-repeated", `{distinct: sku, of: "*", lt: 9000}`},
		{"first", `{first: sku, of: "*", starts_with: s, within: 15m}`},
		{"last", `{last: sku, of: "*", starts_with: s, within: 15m}`},
		{"formula", `{sum: {formula: "properties.price * properties.rank"}, of: "*", gte: 100, within: 15m}`},
		{"per", `{event: "*", per: sku, count: 2, groups: 100, within: 15m}`},
		{"per-pruned", `{event: "*", per: brand, count: 50, within: lifetime}`},
		{"per-cart", cartAfterRemovals},
		{"per-avg", `{avg: price, of: "*", per: brand, gte: 1, within: 20s}`},
		{"per-min", `{min: fall, of: "*", per: brand, lt: 0, within: 15m}`},
		{"per-distinct", `{distinct: sku, of: "*", per: brand, gte: 9000}`},
		{"per-calendar", `{event: "*", per: {calendar: day, tz: {trait: zone}}, count: 3000, within: 7d}`},
		{"per-value", `{attribute: top, exists: true}` + "\n---\nattribute: top\nvalue: {event: \"*\", per: sku, keep: 3, within: 15m}"},
		{"sequence", `{within: 15m, sequence: [{event: View}, {event: Add}]}`},
		{"sequence-session", `{sequence: [{event: View}, {event: Add}, {event: View}], lasts: 1m}`},
		{"sequence-unfinished", `{within: lifetime, sequence: [{event: View}, {event: Add}, {event: Buy}]}`},
		{"sequence-too-slow", `{sequence: [{event: View}, {event: Add, within: 5ms}, {event: View}]}`},
		{"sequence-absence", `{within: 15m, sequence: [{event: View}, {absent: Add, for: 2m}]}`},
		{"sequence-ref", `{sequence: [` + viewThenAdd + `]}`},
		{"sequence-ref-absence", `{within: 15m, sequence: [` + viewThenAdd + `, {absent: Buy, for: 2m}]}`},
		{"sequence-ref-unmatched", `{within: 15m, sequence: [{as: v, event: View}, {event: Add, where: {rank: {ref: v.rank}}}]}`},
		{"sequence-ref-broken", `{within: 15m, sequence: [{as: v, event: View}, {event: Add, where: {brand: {ref: v.brand}}}, {absent: View, where: {brand: {ref: v.brand}}, for: 2m}]}`},
		{"sequence-ref-long", `{within: 15m, sequence: [{as: v, event: View}, {event: Add, where: {brand: {ref: v.brand}}, within: 1m}, {event: View, where: {brand: {ref: v.brand}}}, {event: Add, where: {brand: {ref: v.brand}}}]}`},
		{"sequence-ref-other", `{within: 15m, sequence: [{as: v, event: View}, {event: Add, where: {sku: {neq: {ref: v.sku}}}}]}`},
		{"sequence-ref-greater", `{within: 15m, sequence: [{as: v, event: View}, {event: Add, where: {price: {gt: {ref: v.price}}}}]}`},
		{"sequence-ref-never-greater", `{within: 15m, sequence: [{as: v, event: View}, {event: Add, where: {fall: {gt: {ref: v.fall}}}}]}`},
		{"trait", `{trait: plan, eq: pro}`},
		{"session", `{session: events, gte: 300}`},
		{"context", `{context: device.type, eq: phone}`},
		{"audience", `{audience: other}`},
		{"held", `{held: {sum: price, of: View, gte: 10, within: 15m}, for: 5s}`},
		{"time", `{all: [{time: {hour: {lt: 23}}}, {event: View}]}`},
		{"bucket", `{all: [{bucket: {percent: 100}}, {event: View}]}`},
		{"groups", `{at_least: {n: 2, of: [{event: View}, {not: {event: Buy}}, {any: [{event: Add}, {none: [{event: View}]}]}]}}`},
	}
}

// burst is one user's events, 10 ms apart: a View and an Add of each product in turn, or identify calls.
type burst struct {
	rs       *rules.RuleSet
	bodies   []string
	shuffled bool
}

func newBurst(tb testing.TB, kind, when string, n int, shuffled bool) *burst {
	b := &burst{shuffled: shuffled, rs: compileYAML(tb, 1, "audience: a\neveryone: true\nwhen: "+when+"\n---\naudience: other\nwhen: {event: View, count: 3}\n")}
	call := `"type":"track"`
	if kind == "trait" {
		call = `"type":"identify"`
	}
	for i := range n {
		b.bodies = append(b.bodies, fmt.Sprintf(`{%s,"event":%q,"anonymousId":"a","origin":"public","messageId":"m%d","timestamp":%q,`+
			`"properties":{"sku":"s%d","brand":"b%d","price":%d.99,"rank":%[3]d,"fall":-%[3]d},"traits":{"plan":"p%[3]d"},"context":{"device":{"type":"d%[3]d"}}}`,
			call, []string{"View", "Add"}[i%2], i, membership.FormatTime(start+10*int64(i)), i/2, i/2%5, i*7%100))
	}
	if shuffled {
		rand.New(rand.NewPCG(1, 2)).Shuffle(n, func(i, j int) { b.bodies[i], b.bodies[j] = b.bodies[j], b.bodies[i] })
	}
	return b
}

// cpu returns the CPU time of so many runs, garbage collection included.
func (b *burst) cpu(tb testing.TB, runs int) time.Duration {
	before := cpuTime(tb)
	for range runs {
		b.run(tb)
	}
	return cpuTime(tb) - before
}

// run decodes the events and applies them to a new session.
func (b *burst) run(tb testing.TB) {
	s, ev := session.New("a", b.rs, session.Config{}), rules.NewEvaluator()
	var e rules.Event
	for i, body := range b.bodies {
		in := rules.Input{At: start + 10*int64(i), Seq: uint64(i + 1), Event: &e}
		if b.shuffled { // all have occurred before the first arrives
			in.At = start + 10*int64(len(b.bodies))
		}
		if err := b.rs.DecodeEventText(&e, body); err != nil {
			tb.Fatal(err)
		}
		if _, err := s.Step(ev, in); err != nil {
			tb.Fatal(err)
		}
	}
	if got := s.View().Session.Events; got != len(b.bodies) {
		tb.Fatalf("events: got %d, want %d", got, len(b.bodies))
	}
}

// BenchmarkBurst reports the CPU time for 400 and for 4,000 events of one person, and
// their ratio, which is 10 if the cost is linear. The target is at most 20.
func BenchmarkBurst(b *testing.B) {
	for _, c := range burstConditions() {
		for _, order := range []string{"ordered", "shuffled"} {
			b.Run(c[0]+"/"+order, func(b *testing.B) {
				few, many := newBurst(b, c[0], c[1], 400, order == "shuffled"), newBurst(b, c[0], c[1], 4000, order == "shuffled")
				var short, long time.Duration
				for b.Loop() {
					short += few.cpu(b, 10) / 10
					long += many.cpu(b, 1)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(short.Seconds()*1000/float64(b.N), "cpu-ms/400")
				b.ReportMetric(long.Seconds()*1000/float64(b.N), "cpu-ms/4000")
				b.ReportMetric(float64(long)/float64(short), "ratio")
			})
		}
	}
}

// BenchmarkAbandonedCartBurst is one request of 1,500 events over 750 products. The
// target is 0.3 s.
func BenchmarkAbandonedCartBurst(b *testing.B) {
	burst := newBurst(b, "sequence", `{within: 15m, sequence: [`+viewThenAdd+`, {absent: Buy, for: 2m}]}`, 1500, false)
	b.ReportAllocs()
	var used time.Duration
	for b.Loop() {
		used += burst.cpu(b, 1)
	}
	b.ReportMetric(used.Seconds()*1000/float64(b.N), "cpu-ms/op")
}

// BenchmarkGroupedCartBurst is one request that adds and removes 750 products.
func BenchmarkGroupedCartBurst(b *testing.B) {
	burst := newBurst(b, "per", cartAfterRemovals, 1500, false)
	b.ReportAllocs()
	var used time.Duration
	for b.Loop() {
		used += burst.cpu(b, 1)
	}
	b.ReportMetric(used.Seconds()*1000/float64(b.N), "cpu-ms/op")
}

// cpuTime returns the CPU time that the process has used.
func cpuTime(tb testing.TB) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
