//go:build linux

package bench_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// entry is a typical transition. Its only verb is the user's key.
const entry = `{"type":"entered","audience":"browsing","version":1,"key":%[1]q,"userId":%[1]q,"sessionId":"1795428000123","n":1,` +
	`"position":"1795428000123-48213-0","at":"2026-11-23T10:00:00.123Z","cause":"event",` +
	`"event":{"messageId":"m-48213","name":"Product Viewed"},"expiresAt":"2026-11-23T10:09:00Z",` +
	`"because":[{"condition":"event Product Viewed","observed":3,"needs":">= 3","true":true}]}`

// BenchmarkTransitionsCeiling stores b.N entries of new users in TRANSITIONS as a node does, with
// compare-and-set, while nothing else runs. It reports the rate and the leader's CPU time.
func BenchmarkTransitionsCeiling(b *testing.B) {
	binary := buildUsher(b)
	for _, count := range []int{1, 3} {
		b.Run(fmt.Sprint("servers=", count), func(b *testing.B) {
			cluster := servers.Start(b, servers.Config{Servers: count, Partitions: partitions})
			installer := serveAll(b, binary, cluster.URL(), 1)[0]
			installer.Signal(b, syscall.SIGTERM)
			installer.End(b)
			leader := cluster.Server(max(0, cluster.StreamLeader(b, subject.StreamTransitions))).Pid()
			before := processStat(b, leader).CPUTime()
			b.ResetTimer()
			storeEntries(b, cluster.Connect(b, "usher"))
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "transitions/s")
			b.ReportMetric((processStat(b, leader).CPUTime()-before)*1e6/float64(b.N), "leader-cpu-us/transition")
		})
	}
}

func storeEntries(b *testing.B, nc *nats.Conn) {
	b.Helper()
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(4096), jetstream.WithPublishAsyncTimeout(time.Minute))
	testutil.Must(b, err)
	for i := range b.N {
		key := populationUser(i)
		_, err := js.PublishMsgAsync(&nats.Msg{
			Subject: subject.Transition("browsing", subject.Token(key)), Data: fmt.Appendf(nil, entry, key),
			Header: nats.Header{subject.HeaderPosition: {"1795428000123-48213-0"}},
		}, jetstream.WithExpectLastSequencePerSubject(0), jetstream.WithStallWait(time.Minute))
		testutil.Must(b, err)
	}
	<-js.PublishAsyncComplete()
	stream, err := js.Stream(b.Context(), subject.StreamTransitions)
	testutil.Must(b, err)
	if stored := stream.CachedInfo().State.Msgs; stored != uint64(b.N) {
		b.Fatalf("%d of %d transitions are stored", stored, b.N)
	}
}
