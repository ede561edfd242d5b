package bench_test

import (
	"flag"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

var (
	editUsers = flag.Int("edit.users", users, "users of BenchmarkEdit")
	editRate  = flag.Int("edit.rate", 200, "events a second during BenchmarkEdit")
)

// lamp is an audience that each of its events toggles, so that each has a transition to wait for.
const lamp = "---\naudience: lamp\nwhen: {last: state, of: Lamp, within: lifetime, eq: on}\n"

// BenchmarkEdit records b.N events and then edits the matches of half of the benchmark's audiences, while
// some users toggle a lamp. It measures the edit's duration, and the latency of the lamps' transitions before
// and during it.
func BenchmarkEdit(b *testing.B) {
	parse := func(text string) []byte { return []byte(text + lamp) }
	defs, err := rules.Parse("audiences.yaml", parse(workload.Audiences))
	check(b, err)
	edited, err := rules.Parse("audiences.yaml", parse(strings.ReplaceAll(workload.Audiences, "price: {gte: ", "price: {gte: 1")))
	check(b, err)
	n := start(b, defs, 0, 0)
	load := workload.NewLoad(3, *editUsers)
	for sent := 0; sent < b.N; {
		more := min(b.N-sent, 100_000)
		part := float64(more) / float64(b.N) // each user is active for a session or two, not throughout
		load.Visit(float64(sent)/float64(b.N)-part/2, float64(sent)/float64(b.N)+3*part/2)
		publishAll(b, n.client, load.Draw(more))
		sent += more
		n.await(b, func() bool { return n.done(sent) }) // so that no backlog builds up
	}
	lamps := n.turnLamps(b)
	lamps.turn(b, 1000) // the baseline
	calm := lamps.took()
	b.ResetTimer()
	used := processorTime(b)
	conn, err := bus.Connect(b.Context(), bus.Config{URL: n.URL()})
	check(b, err)
	defer conn.Close()
	change, err := conn.Definitions().Apply(b.Context(), edited, bus.ApplyOptions{})
	check(b, err)
	_, err = node.AwaitRevision(b.Context(), n.client, change.Revision)
	check(b, err)
	b.ReportMetric(b.Elapsed().Seconds(), "s-edit")
	b.ReportMetric((processorTime(b) - used).Seconds(), "cpu-s-edit")
	lamps.turn(b, 600) // inactive users get the edit meanwhile
	lamps.stop()
	b.StopTimer()
	report(b, calm, "calm")
	during := lamps.took()
	report(b, during, "edit")
	b.ReportMetric(float64(during[len(during)-1].Microseconds())/1000, "longest-ms")
}

// lamps toggles users' lamps at a steady rate.
type lamps struct {
	site  *site
	seen  *received
	times []time.Duration // latencies since the last call of took
	over  atomic.Bool
	ended chan struct{}
}

func (n *site) turnLamps(b *testing.B) *lamps {
	l := &lamps{site: n, seen: n.transitions(b), ended: make(chan struct{})}
	l.seen.mu.Lock()
	l.seen.each = func(t membership.Published, at time.Time) {
		var nanos int64
		if _, err := fmt.Sscanf(t.MessageID, "lamp-%d", &nanos); err == nil && t.Audience == "lamp" {
			l.times = append(l.times, at.Sub(time.Unix(0, nanos)))
		}
	}
	l.seen.mu.Unlock()
	go func() {
		defer close(l.ended)
		pace := time.NewTicker(time.Second / time.Duration(*editRate))
		defer pace.Stop()
		for i := 0; !l.over.Load(); i++ {
			<-pace.C
			user, state := fmt.Sprintf("visitor-%06d", i/2*7919%*editUsers), [2]string{"on", "off"}[i%2]
			payload := fmt.Appendf(nil, `{"type":"track","event":"Lamp","userId":"%s","messageId":"lamp-%d","properties":{"state":"%s"}}`,
				user, time.Now().UnixNano(), state)
			if err := n.client.Publish(subject.Events(subject.Token(user)), payload); err != nil {
				b.Error(err)
				return
			}
		}
	}()
	return l
}

// turn waits for so many more transitions.
func (l *lamps) turn(b *testing.B, more int) {
	b.Helper()
	l.seen.mu.Lock()
	more += len(l.times)
	l.seen.mu.Unlock()
	l.site.await(b, func() bool {
		l.seen.mu.Lock()
		defer l.seen.mu.Unlock()
		return len(l.times) >= more
	})
}

// took returns how long the transitions took since it was called last.
func (l *lamps) took() []time.Duration {
	l.seen.mu.Lock()
	defer l.seen.mu.Unlock()
	times := l.times
	l.times = nil
	return times
}

func (l *lamps) stop() {
	l.over.Store(true)
	<-l.ended
}
