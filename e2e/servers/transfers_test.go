package servers_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestTransferBatchesSurviveElection sends batches of transfers to a replicated log whose leader steps down
// meanwhile. A transfer may be stored twice, but never before its predecessor (rules 14 and 15).
func TestTransferBatchesSurviveElection(t *testing.T) {
	t.Parallel()
	const size = 50
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2})
	s := &scene{js: install(t, c, bus.Installation{Partitions: 2})}
	c.AwaitReady(t)
	conn := connectAs(t, s, "usher")
	b, err := conn.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var singly atomic.Uint64
	_, err = conn.NATS().Subscribe(subject.Log(1, subject.KindTransfers), func(m *nats.Msg) {
		if !strings.HasSuffix(m.Reply, ".$FI") {
			singly.Add(1)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	electing, elected := context.WithCancel(t.Context())
	defer elected()
	flowing, total := make(chan struct{}), make(chan uint64, 1)
	var send func(sent uint64)
	send = func(sent uint64) {
		if sent == 20*size {
			close(flowing)
		}
		if electing.Err() != nil {
			total <- sent
			return
		}
		batch := make([]partition.Transfer, size)
		for i := range batch {
			batch[i] = partition.Transfer{Position: membership.Position{Seq: sent + uint64(i)}, Payload: []byte("copy")}
		}
		b.AppendTransfer(partition.AppendTransfer{To: 1, Transfer: batch[0], Following: batch[1:]}, func(partition.TransferStored) { send(sent + size) })
	}
	send(0)
	<-flowing
	c.StepDown(t, subject.LogStream(1))
	c.StreamLeader(t, subject.LogStream(1))
	elected()
	sent, next := <-total, uint64(0)
	err = conn.Transfers(t.Context(), 1, func(seq uint64, x *partition.Transfer) {
		if x.Position.Seq > next {
			t.Errorf("message %d is transfer %d, but %d is missing", seq, x.Position.Seq, next)
		}
		next = max(next, x.Position.Seq+1)
	})
	if err != nil || next != sent {
		t.Errorf("%d of %d transfers are stored: %v", next, sent, err)
	}
	if n := singly.Load(); n >= sent {
		t.Errorf("%d transfers took %d single writes: the shipped configuration refuses batches", sent, n)
	}
}
