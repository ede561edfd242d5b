package bus

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestScanOutlastsSlowServer uses a server that creates a consumer only on the third identical request, which
// outlasts the initial timeout.
func TestScanOutlastsSlowServer(t *testing.T) {
	t.Parallel()
	s, c := newServerConn(t)
	if _, err := c.Install(t.Context(), Installation{Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	b, err := c.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	saved := make(chan partition.SnapshotSaved, 1)
	data := partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: 1, AppliedSeq: 1, Next: membership.Never})
	b.SaveSnapshot(0, partition.SaveSnapshot{Key: "u", Data: data}, func(in partition.SnapshotSaved) { saved <- in })
	<-saved

	short, err := Connect(t.Context(), Config{InProcess: s.InProcess(), RequestTimeout: 100 * time.Millisecond, ConnectPatience: testutil.Timeout})
	testutil.Must(t, err)
	t.Cleanup(short.Close)
	hasty, err := short.Open(t.Context())
	testutil.Must(t, err)
	t.Cleanup(hasty.Close)

	const askedMax = 20
	asked := slowDown(t, s.InProcess().(*server.Server).GlobalAccount(), c, 3, askedMax)
	scanned := make(chan partition.SnapshotsScanned, 1)
	hasty.ScanSnapshots(0, partition.ScanSnapshots{Scan: 1}, func(in partition.SnapshotsScanned) { scanned <- in })
	if in := <-scanned; len(in.Heads) != 1 || !in.All {
		t.Errorf("a scan tells %+v, want the one key", in)
	}
	if asked.Load() >= askedMax {
		t.Errorf("the scan asked for %d consumers, and for none of them often enough", asked.Load())
	}
}

func TestScanYieldsToTakeovers(t *testing.T) {
	t.Parallel()
	_, c := newServerConn(t)
	if _, err := c.Install(t.Context(), Installation{Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	b, err := c.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	b.local = newLocalCopy(b, LocalCopy{Dir: t.TempDir(), Wanted: func() []int { return []int{0} }}) // it does not follow
	t.Cleanup(b.local.shards[0].close)
	data, stored := partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: 1, AppliedSeq: 1, Next: membership.Never}), 0
	save := func(n int) {
		for range n {
			stored++
			name, _ := subject.BucketKey(fmt.Sprint("u", stored))
			if _, err := c.js.Publish(t.Context(), b.inst.Snapshots().Prefix(0)+name, data); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, step := range []struct {
		name  string
		saves int
		waits int
	}{{"small", 10, 0}, {"far behind", 2 * followLag, 2}, {"nearly current", 10, 1}} {
		save(step.saves)
		// Each value lets the scan pass one wait.
		start, done, found := make(chan struct{}, 3), make(chan struct{}), 0
		for range cap(start) {
			start <- struct{}{}
		}
		b.ScanSnapshotsAfter(start, 0, partition.ScanSnapshots{Scan: 1}, func(in partition.SnapshotsScanned) {
			found += len(in.Heads)
			if in.Done {
				close(done)
			}
		})
		<-done
		if waits := cap(start) - len(start); waits != step.waits || found != stored {
			t.Errorf("%s: got %d waits and %d snapshots, want %d and %d", step.name, waits, found, step.waits, stored)
		}
	}

	// A takeover that does not end gets the copy, but no scan.
	save(2 * followLag)
	var batches atomic.Int32
	b.ScanSnapshotsAfter(make(chan struct{}), 0, partition.ScanSnapshots{Scan: 1}, func(partition.SnapshotsScanned) { batches.Add(1) })
	testutil.Eventually(t, func() error {
		if b.local.fileFor(0, membership.UserKey(fmt.Sprint("u", stored))) == nil {
			return errors.New("the local copy lacks the last snapshot")
		}
		return nil
	})
	if got := batches.Load(); got != 0 {
		t.Errorf("during a long takeover: got %d batches, want 0", got)
	}
}

// slowDown creates each snapshot consumer only after that many requests for it, and all of them once too many
// consumers were requested. It reports how many were requested.
func slowDown(t *testing.T, account *server.Account, c *Conn, times, askedMax int) *atomic.Int64 {
	const create = jsclient.APIConsumerCreate + "SNAPSHOTS_0"
	if err := account.AddMapping(create+".*", "slow.{{wildcard(1)}}"); err != nil {
		t.Fatal(err)
	}
	asked, consumers := make(map[string]int), new(atomic.Int64)
	_, err := c.nc.Subscribe("slow.*", func(m *nats.Msg) {
		asked[m.Subject]++
		consumers.Store(int64(len(asked)))
		if asked[m.Subject] < times && len(asked) < askedMax {
			return
		}
		m.Subject = create // as it was before the name of a consumer was part of it
		if err := c.nc.PublishMsg(m); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return consumers
}

// newServerConn starts a server and connects to it.
func newServerConn(t *testing.T) (*embedded.Server, *Conn) {
	s, err := embedded.Start(embedded.Config{Data: t.TempDir(), Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	c, err := Connect(t.Context(), Config{InProcess: s.InProcess()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return s, c
}
