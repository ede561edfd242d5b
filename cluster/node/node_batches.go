package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

// receiveBatches starts storing producers' batches, and registers their metric.
func receiveBatches(n *Node) (*ingest.Receiver, error) {
	files := &natsFiles{nc: n.conn.NATS()}
	r, err := ingest.Receive(files.nc, ingest.ReceiverConfig{Partitions: n.installation.Partitions, Now: n.conn.Now, Permitted: files.current})
	if err != nil {
		return nil, err
	}
	n.metrics.MustRegister(batchedCounter(r))
	return r, nil
}

func batchedCounter(r *ingest.Receiver) prometheus.Collector {
	return prometheus.NewCounterFunc(
		prometheus.CounterOpts{Name: "usher_batched_messages_total", Help: "Events and trait updates that this node stored from producers' batches."},
		func() float64 { return float64(r.Stored()) })
}

const (
	// backlogLow is the backlog at which a node is ready for a bulk load's next burst. Live traffic keeps it above 0.
	backlogLow = 64
	// deferredMax is the number of deferred transitions beyond which a bulk load must wait longer. Thousands would
	// pause the logs, and so delay live events.
	deferredMax = 256
)

func (s *services) paceQuery() api.Query {
	return api.NewLenientQuery[struct{}, ingest.Pace](api.Spec{Subject: ingest.SubjectPace}, s.pace)
}

// pace responds once no node has a backlog, or after [ingest.PaceWaitMax]. The response has no figures,
// because producers may read nothing.
func (s *services) pace(ctx context.Context, _ []byte) (any, error) {
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	ctx, cancel := context.WithTimeout(ctx, 2*ingest.PaceWaitMax) // the others respond after their own wait
	defer cancel()
	var others sync.WaitGroup
	var again atomic.Bool
	for _, p := range m.member.Peers() {
		if p.ID != m.member.ID() {
			others.Go(func() {
				pace, _ := ingest.RequestPace(ctx, s.nc, subject.NodeRequest(p.ID, "pace")) // a silent node only uses up the time
				if pace.Again {
					again.Store(true)
				}
			})
		}
	}
	own := awaitBacklog(ctx, m.actors)
	others.Wait()
	return ingest.Pace{Again: own.Again || again.Load()}, nil
}

// awaitBacklog waits until a node's backlog is low, for at most [ingest.PaceWaitMax].
func awaitBacklog(ctx context.Context, n *actors.Node) ingest.Pace {
	for began := time.Now(); n.Backlog() > backlogLow && time.Since(began) < ingest.PaceWaitMax; {
		if retry.Sleep(ctx, time.Millisecond) != nil {
			break
		}
	}
	return ingest.Pace{Again: n.Deferred() > deferredMax}
}

// natsFiles checks the server's configuration files. An older server logs each check, so
// that result is kept until the next reconnect.
type natsFiles struct {
	nc *nats.Conn

	mu         sync.Mutex
	outdated   bool
	reconnects uint64
}

func (f *natsFiles) current() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	reconnects := f.nc.Stats().Reconnects
	if f.outdated && reconnects == f.reconnects {
		return false
	}
	err := natsconf.Check(context.Background(), f.nc)
	f.outdated, f.reconnects = errors.Is(err, natsconf.ErrOutdated), reconnects
	return err == nil
}
