package backlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// restFilesMax bounds the files that are indexed ahead of a reader whose filter is dense. Each index takes a megabyte.
	restFilesMax = 2048
	// renewalGrace is how long after a renewal is due the indexes are sure to be there.
	renewalGrace = 25 * time.Second
	// pullAttempts bounds the passes before a pull. A server that has just started may not respond yet.
	pullAttempts = 3
	// connectedPoll is how often a guard checks whether its connection is back.
	connectedPoll = 20 * time.Millisecond
	// A backlog is sparse if it has less than one transition in sparseEvery, over at least sparseFilesMin files.
	sparseEvery    = 64
	sparseFilesMin = 16
	sparsePauseMax = 250 * time.Millisecond
)

// clearRest prepares every search from a sequence to the end, for a reader that cannot call [Scout.Clear] before each
// pull. If more than restFilesMax files remain, it does only what Clear does.
func (s *Scout) clearRest(ctx context.Context, next uint64) (err error) {
	s.Reset()
	if err := s.refresh(ctx, next); err != nil || s.survey.complete {
		return err
	}
	if next <= s.survey.first {
		if next, err = s.firstMatch(ctx); err != nil {
			return err
		}
	}
	if min(s.survey.filesFrom(next), s.survey.bytes/fileBytes) > restFilesMax {
		return s.Clear(ctx, next)
	}
	return s.indexRest(ctx, next)
}

// PrepareScan precedes a filtered scan of TRANSITIONS from a sequence, or 0, to the end. It only saves time, so it
// leaves a failure for the scan to report.
func PrepareScan(ctx context.Context, nc *nats.Conn, filter string, start uint64) {
	if s := NewScout(nc, filter); s.ClearStart(ctx, start) == nil {
		_ = s.clearRest(ctx, start)
	}
}

// Guard runs a scout for a pinned durable consumer, which would lose its pin if it stopped pulling. It is safe for
// concurrent use. It only saves time, so it reports no failure.
//
// A consumer that pulls can fall behind only while its window is full, and searches again at the next acknowledgement.
// So the guard has the files indexed before the first pull, and renews them before acknowledgements. If a receiver is
// down for a day, the server keeps no index meanwhile, and the first acknowledgement afterwards waits for a new pass.
type Guard struct {
	nc       *nats.Conn
	consumer func(context.Context) (*jetstream.ConsumerInfo, error)
	// rewinds is set without replicas. After the server's restart, such a consumer searches from its last delivery.
	rewinds bool

	connections atomic.Uint64 // how many the client had made at the last BeforePull that prepared
	prepared    atomic.Pointer[time.Time]
	layout      atomic.Pointer[layout] // at the last pass; nil before the first

	turn  chan struct{} // has a value while the scout is in use
	scout *Scout
}

// NewGuard returns a guard for a consumer of TRANSITIONS.
func NewGuard(nc *nats.Conn, info *jetstream.ConsumerInfo) *Guard {
	js := newStore(nc).js
	return &Guard{
		nc:      nc,
		rewinds: info.Cluster == nil || len(info.Cluster.Replicas) == 0,
		turn:    make(chan struct{}, 1),
		scout:   NewScout(nc, Filters(&info.Config)...),
		consumer: func(ctx context.Context) (*jetstream.ConsumerInfo, error) {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			consumer, err := js.Consumer(ctx, info.Stream, info.Name)
			if err != nil {
				return nil, err
			}
			return consumer.CachedInfo(), nil
		},
	}
}

// Filters returns the subjects that a consumer reads.
func Filters(cfg *jetstream.ConsumerConfig) []string {
	if len(cfg.FilterSubjects) == 0 {
		return []string{cfg.FilterSubject}
	}
	return cfg.FilterSubjects
}

// BeforePull returns when the consumer may pull. It sends requests only at its first call, and after a reconnection.
func (g *Guard) BeforePull(ctx context.Context) {
	if !g.rewinds && g.connections.Load() > 0 {
		return
	}
	for g.nc.IsReconnecting() && retry.Sleep(ctx, connectedPoll) == nil {
		continue // the client would buffer the pull, and send it first
	}
	if n := g.scout.store.reconnects() + 1; g.connections.Swap(n) != n {
		g.prepared.Store(nil)
		g.prepare(ctx, pullAttempts)
	}
}

// SparseBatch returns how many of the pending transitions after a sequence lie in one file, or 0 if the backlog is dense
// or short. The consumer should pull only that many, and then call [PauseAfterBatch].
//
// For example, 12,000 members in 1,000 files are pulled 12 at a time. A pull of 1,000 would read 80 files in a row, and
// the server stores only one live transition between two of them.
func (g *Guard) SparseBatch(pending, after uint64) int {
	l := g.layout.Load()
	if l == nil || pending == 0 || l.isShort(after) {
		return 0
	}
	files := min(l.filesFrom(after), l.bytes/fileBytes) // deleted files cost nothing
	if files < sparseFilesMin || files*l.perFile < pending*sparseEvery {
		return 0
	}
	return int(max(1, pending/files))
}

// PauseAfterBatch waits for as long as the pull of a [Guard.SparseBatch] has taken, or until ctx ends.
func PauseAfterBatch(ctx context.Context, took time.Duration) {
	_ = retry.Sleep(ctx, min(took, sparsePauseMax)) // the caller checks ctx
}

// RewindsFar reports whether a restart of the server would make the consumer search many files again, because its last
// delivery had that sequence.
func (g *Guard) RewindsFar(ctx context.Context, delivered uint64) bool {
	if !g.rewinds {
		return false
	}
	stream, err := g.scout.store.info(ctx)
	return err == nil && !layoutOf(&stream.State).isShort(delivered)
}

// BeforeAck returns when a transition that was stored at some time may be acknowledged. If that is recent, so are the
// files after it, which the server has indexed while it wrote them.
func (g *Guard) BeforeAck(ctx context.Context, stored time.Time) {
	if time.Since(stored) < renewAfter || g.preparedWithin(renewAfter) {
		return
	}
	if renewing := len(g.turn) > 0; renewing && g.preparedWithin(renewAfter+renewalGrace) {
		return
	}
	g.prepare(ctx, 1)
}

func (g *Guard) preparedWithin(d time.Duration) bool {
	at := g.prepared.Load()
	return at != nil && time.Since(*at) < d
}

// prepare has the files ahead of the consumer indexed, unless another caller has just done that.
func (g *Guard) prepare(ctx context.Context, attempts int) {
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return
	}
	if g.preparedWithin(renewAfter) {
		return
	}
	for n := 1; g.pass(ctx) != nil && n < attempts; n++ {
		if g.nc.IsClosed() || retry.Sleep(ctx, time.Second) != nil {
			return
		}
	}
	g.prepared.Store(new(time.Now()))
}

// pass runs the scout if the consumer's searches may cross many files without a match.
func (g *Guard) pass(ctx context.Context) error {
	stream, err := g.scout.store.info(ctx)
	if err != nil {
		return err
	}
	l := layoutOf(&stream.State)
	g.layout.Store(&l)
	if l.isShort(l.first) {
		return nil
	}
	c, err := g.consumer(ctx)
	if err != nil {
		return err
	}
	next := c.Delivered.Stream + 1
	// Without replicas, the server does not report how far a search that found nothing has moved the consumer.
	atEnd := c.NumPending == 0 && c.NumWaiting > 0 && c.NumAckPending < c.Config.MaxAckPending
	fewOthers := l.isShort(next+c.NumPending) || stream.State.Msgs < c.NumPending+shortFiles*l.perFile
	if atEnd || fewOthers {
		return nil
	}
	return g.scout.clearRest(ctx, next)
}
