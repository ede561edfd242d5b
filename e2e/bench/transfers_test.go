package bench_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

var baselineFlag = flag.String("baseline", "", "an earlier usher binary, with which BenchmarkTransfers compares plain events")

const (
	// The population of BenchmarkTransfers. Each user has one device and belongs to one account.
	transferUsers    = 2000
	transferAccounts = 200
	// The paced events of BenchmarkTransfers: their rate per second, and their greatest number.
	pacedRate = 1000
	pacedMax  = 4000
	// baselineRounds is how often each binary runs in their comparison.
	baselineRounds = 3
)

// The definitions of BenchmarkTransfers. A user or, where there is an entity, an account enters "done" by its
// first Task Done.
const (
	userDefinitions = `
audience: busy
when: {event: Task Started, within: 7d, count: 3}
---
audience: done
when: {event: Task Done, within: 7d}
`
	accountDefinitions = `
audience: busy
when: {event: Task Started, within: 7d, count: 3}
---
entity: account
id: context.groupId
events: [Task Started, Task Done]
---
audience: team
scope: account
when: {distinct: context.actor, of: Task Started, within: 7d, gte: 3}
---
audience: done
scope: account
when: {event: Task Done, within: 7d}
`
)

// transferCase is one installation and traffic of BenchmarkTransfers.
type transferCase struct {
	binary, definitions string
	flags               []string
	hot                 bool // one account has half of all events
}

// BenchmarkTransfers compares events that cause transfers with plain ones, each on a new node with an embedded
// server. It reports:
//
//   - NAME-x: the process's CPU time for b.N events at full speed, as a multiple of that for plain events;
//   - NAME-p99-ms: the time from an event to its transition at 1,000 events/s. With an entity the transition is
//     the account's; in the case "hot", that of an account other than the hot one.
//
// With -baseline, plain/baseline compares the lowest CPU time of each binary in alternating runs.
func BenchmarkTransfers(b *testing.B) {
	binary := buildUsher(b)
	plain := transferCase{binary: binary, definitions: userDefinitions}
	idle := plain.cpuTime(b, 0)
	base := plain.cpuTime(b, b.N) - idle
	b.ReportMetric(float64(base.Microseconds())/float64(b.N), "plain-cpu-us/event")
	b.ReportMetric(plain.p99(b).Seconds()*1000, "plain-p99-ms")
	for name, c := range map[string]transferCase{
		"link-calls": {binary: binary, definitions: userDefinitions, flags: []string{"--link-calls"}},
		"entity":     {binary: binary, definitions: accountDefinitions},
		"hot":        {binary: binary, definitions: accountDefinitions, hot: true},
	} {
		b.ReportMetric(float64(c.cpuTime(b, b.N)-idle)/float64(base), name+"-x")
		b.ReportMetric(c.p99(b).Seconds()*1000, name+"-p99-ms")
	}
	if *baselineFlag != "" && b.N > 1 {
		earlier := transferCase{binary: *baselineFlag, definitions: userDefinitions}
		var ours, theirs []time.Duration
		for range baselineRounds {
			ours, theirs = append(ours, plain.cpuTime(b, b.N)), append(theirs, earlier.cpuTime(b, b.N))
		}
		b.ReportMetric(float64(slices.Min(ours)-idle)/float64(slices.Min(theirs)-earlier.cpuTime(b, 0)), "plain/baseline")
	}
	b.ReportMetric(0, "ns/op")
}

// serve starts a node with the case's definitions.
func (c transferCase) serve(b *testing.B) (*program.Program, *nats.Conn) {
	b.Helper()
	dir := b.TempDir()
	testutil.Must(b, os.WriteFile(filepath.Join(dir, "audiences.yaml"), []byte(c.definitions), 0o600))
	n := program.StartNode(b, program.NodeConfig{Binary: c.binary, Data: b.TempDir(), Flags: append([]string{"--audiences", dir}, c.flags...)})
	nc, err := nats.Connect(n.NATS)
	testutil.Must(b, err)
	awaitCluster(b, nc, func(s *clusterStatus) error { return s.shared(1) })
	return n.Program, nc
}

// stopNode stops a node and returns its CPU time.
func stopNode(b *testing.B, p *program.Program, nc *nats.Conn) time.Duration {
	b.Helper()
	nc.Close()
	p.Stop(b)
	return p.CPU(b)
}

// task returns the i-th event, of a user and an account.
func task(i int, name, user, account string) workload.Event {
	return workload.Event{Subject: subject.Events(subject.Token(user)), Payload: fmt.Appendf(nil,
		`{"type":"track","event":%q,"userId":%q,"anonymousId":"device-%[2]s","messageId":"m%d","context":{"groupId":%q},"properties":{"project":"p%d","minutes":%d}}`,
		name, user, i, account, i%50, i%90)}
}

// started returns the i-th event of the population's steady traffic.
func (c transferCase) started(i int) workload.Event {
	user := i % transferUsers
	account := "a" + strconv.Itoa(user%transferAccounts)
	if c.hot && user%2 == 0 {
		account = "hot"
	}
	return task(i, "Task Started", "u"+strconv.Itoa(user), account)
}

// cpuTime returns the CPU time of a node that starts, evaluates some events and stops. Each user's last event
// is Task Done, so that the entries show when all transfers have arrived.
func (c transferCase) cpuTime(b *testing.B, count int) time.Duration {
	b.Helper()
	p, nc := c.serve(b)
	events := make([]workload.Event, count)
	last := min(count, transferUsers)
	for i := range events {
		events[i] = c.started(i)
		if i >= count-last {
			user := "u" + strconv.Itoa(i%transferUsers)
			events[i] = task(i, "Task Done", user, user)
		}
	}
	entered := watchDone(b, nc, last)
	publishAll(b, nc, events)
	entered()
	awaitCluster(b, nc, func(s *clusterStatus) error { return s.done(count) })
	return stopNode(b, p, nc)
}

// p99 sends steady traffic, in which every second event is that of a new user and account, and returns the p99
// of the time until those enter. In the case "hot", all other events are the hot account's.
func (c transferCase) p99(b *testing.B) time.Duration {
	b.Helper()
	p, nc := c.serve(b)
	events := make([]workload.Event, max(2, min(b.N, pacedMax)))
	for i := range events {
		if events[i] = c.started(i); i%2 == 1 {
			events[i] = task(i, "Task Done", strconv.Itoa(i), strconv.Itoa(i))
		}
	}
	entered := watchDone(b, nc, len(events)/2)
	producer, err := workload.Plain(nc)
	testutil.Must(b, err)
	schedule, err := workload.Pace(b.Context(), producer, events, pacedRate)
	testutil.Must(b, err)
	var took []time.Duration
	for key, at := range entered() {
		i, err := strconv.Atoi(strings.TrimPrefix(string(key), "account:"))
		testutil.Must(b, err)
		took = append(took, at.Sub(schedule.Due(i)))
	}
	stopNode(b, p, nc)
	slices.Sort(took)
	return workload.Percentile(took, 99)
}

// watchDone returns a function that waits until count keys have entered "done", and returns when each did.
func watchDone(b *testing.B, nc *nats.Conn, count int) func() map[membership.UserKey]time.Time {
	b.Helper()
	type arrival struct {
		at   time.Time
		data []byte
	}
	arrivals := make(chan arrival, count)
	_, err := nc.Subscribe("audiences.done.*", func(m *nats.Msg) { arrivals <- arrival{time.Now(), m.Data} })
	testutil.Must(b, err)
	testutil.Must(b, nc.Flush())
	return func() map[membership.UserKey]time.Time {
		entered := make(map[membership.UserKey]time.Time)
		for timeout := time.After(awaitMax); len(entered) < count; {
			select {
			case a := <-arrivals:
				var t membership.Published
				testutil.Must(b, json.Unmarshal(a.data, &t))
				entered[t.Key] = a.at
			case <-timeout:
				b.Fatalf("%d of %d keys entered", len(entered), count)
			}
		}
		return entered
	}
}
