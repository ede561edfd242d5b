package bus_test

import (
	"sync"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"

	"github.com/nats-io/nats.go"
)

// TestLargeBacklog reads the logs of all partitions at once, full of events as large as
// they may be. What is on its way together must not be more than the server keeps for one
// connection, or that ends, and the next one in the same way.
func TestLargeBacklog(t *testing.T) {
	t.Parallel()
	const partitions, messages = 16, 300
	s := newSite(t, partitions)
	event := make([]byte, 31<<10)
	for p := range partitions {
		for range messages {
			if _, err := s.js.PublishMsgAsync(&nats.Msg{Subject: subject.Log(p, partition.EventMessage), Data: event}); err != nil {
				t.Fatal(err)
			}
		}
		<-s.js.PublishAsyncComplete()
	}
	var all sync.WaitGroup
	all.Add(partitions * messages)
	for p := range partitions {
		reader := s.bus.Read(p, partition.Read{}, func(in partition.Input) {
			if _, ok := in.(*partition.Message); ok {
				all.Done()
			}
		})
		t.Cleanup(reader.Stop)
	}
	all.Wait()
	if n := s.conn.NATS().Stats().Reconnects; n > 0 {
		t.Errorf("the connection was lost %d times", n)
	}
}
