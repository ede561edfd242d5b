package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"runtime"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
)

// Bus is a [partition.Bus] on NATS. When the context it was opened with ends, nothing
// is answered any more.
//
// Messages of a log come on a goroutine of their own per reading, answers to
// everything else on few: a function that blocks holds up the others.
type Bus struct {
	*Conn
	inst Installation
	sets *ruleSets

	ctx   context.Context //nolint:containedctx // the methods have none: this is how long they answer
	stop  context.CancelFunc
	tasks sync.WaitGroup

	revisions   sync.Map // the newest revision that a partition's log is known to have
	complaints  complaints
	comparisons comparisons
	together    together
	tail        tail
	scanning    chan struct{} // holds as many as are scanning snapshots
	inParts     sync.Map      // the subjects of snapshots that were stored in parts when last seen
	erasers     sync.Map      // *eraser, by partition
}

// Open gives the bus of the installation, until ctx ends or Close is
// called. The error wraps [ErrNotInstalled] if there is none.
func (c *Conn) Open(ctx context.Context) (*Bus, error) {
	inst, err := c.Installation(ctx)
	if err != nil {
		return nil, fmt.Errorf("open: %w", err)
	}
	b := &Bus{Conn: c, inst: inst, sets: newRuleSets(c.Definitions()), scanning: make(chan struct{}, runtime.GOMAXPROCS(0))}
	b.ctx, b.stop = context.WithCancel(ctx)
	return b, nil
}

// Close ends every reading and every request and waits for them. The
// connection stays.
func (b *Bus) Close() {
	b.stop()
	b.tasks.Wait()
}

// start runs f, which ends soon after the bus's context does.
func (b *Bus) start(f func()) {
	if b.ctx.Err() == nil {
		b.tasks.Go(f)
	}
}

// complainEvery is how often the same sort of failure is logged.
const complainEvery = 5 * time.Second

// complaints is when each sort of failure was last logged.
type complaints struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// due reports whether what may be logged again, and notes that it is.
func (c *complaints) due(what string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, ok := c.last[what]; ok && now.Sub(last) < complainEvery {
		return false
	}
	if c.last == nil {
		c.last = make(map[string]time.Time)
	}
	c.last[what] = now
	return true
}

const (
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second
)

// backoff is how long to wait before the attempt after so many.
func backoff(attempts int) time.Duration {
	return min(backoffMin<<min(attempts, 10), backoffMax)
}

// again reports whether to go on after a failure, and has waited if so.
func (b *Bus) again(attempts int, err error, what string, attrs ...any) bool {
	if b.ctx.Err() != nil {
		return false
	}
	b.complain(attempts, err, what, attrs...)
	t := time.NewTimer(backoff(attempts))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-b.ctx.Done():
		return false
	}
}

// complain logs the failures 1, 2, 4, 8 ... of a request that is repeated. Of
// many requests of one sort that fail at once, as when the server is slow, it
// logs one every complainEvery.
func (b *Bus) complain(attempts int, err error, what string, attrs ...any) {
	if bits.OnesCount(uint(attempts)) != 1 || !b.complaints.due(what, time.Now()) {
		return
	}
	b.log.Warn("retrying", append([]any{slog.String("what", what), slog.Int("attempts", attempts), slog.Any("err", err)}, attrs...)...)
}

// persist tries until try ends without an error. Try starts its work without
// waiting and tells its end once.
func (b *Bus) persist(what string, try func(end func(error))) { b.attempt(1, what, try) }

func (b *Bus) attempt(n int, what string, try func(end func(error))) {
	if b.ctx.Err() != nil {
		return
	}
	try(func(err error) {
		if err == nil || b.ctx.Err() != nil {
			return
		}
		b.complain(n, err, what)
		time.AfterFunc(backoff(n), func() { b.attempt(n+1, what, try) })
	})
}

// store publishes once and tells how it ended.
func (b *Bus) store(g *gate, m *nats.Msg, done func(outcome partition.Outcome, seq uint64)) {
	b.ask(g, m, b.outcomeOf(m, done))
}

// storePooled is store for a write that must not be used afterwards.
func (b *Bus) storePooled(g *gate, w *pooledWrite, done func(outcome partition.Outcome, seq uint64)) {
	b.submit(g, waiting{m: &w.msg, pooled: w, done: b.outcomeOf(&w.msg, done)})
}

// outcomeOf returns the handler of the response to a write. It does not retain m.
func (b *Bus) outcomeOf(m *nats.Msg, done func(outcome partition.Outcome, seq uint64)) func(*nats.Msg, error) {
	subj, size := m.Subject, len(m.Data)
	return func(answer *nats.Msg, err error) {
		if b.ctx.Err() != nil {
			return
		}
		var r pubReply
		if err == nil {
			r, err = readPubReply(answer.Data)
		}
		if err == nil && r.Error != nil && !r.refused() {
			err = r.Error
		}
		switch {
		case err != nil:
			b.complainOfDoubt(subj, size, err)
			b.doubt(func() { done(partition.Doubt, 0) })
		case r.refused():
			done(partition.Refused, 0)
		default:
			done(partition.Stored, r.Seq)
		}
	}
}

// doubt tells that a write is in doubt, a little later: a server that has no
// room, or no leader, says so at once, and who is told tries again at once.
func (b *Bus) doubt(tell func()) {
	time.AfterFunc(backoffMin, func() {
		if b.ctx.Err() == nil {
			tell()
		}
	})
}

// complainOfDoubt logs why a write is in doubt: loudly, unless it passes by
// itself, and each reason once every complainEvery.
func (b *Bus) complainOfDoubt(subj string, size int, err error) {
	switch {
	case errors.Is(err, nats.ErrMaxPayload):
		if b.complaints.due("too large", time.Now()) {
			b.log.Error("write exceeds the server's max_payload: raise it in the NATS configuration",
				"subject", subj, "bytes", size, "max_payload", b.nc.MaxPayload())
		}
	case isRefusal(err) && !isCode(err, codeConflict):
		if b.complaints.due("refused: "+err.Error(), time.Now()) {
			b.log.Warn("write not acknowledged; its outcome is unknown", "subject", subj, "err", err)
		}
	default:
		b.log.Debug("write not acknowledged; its outcome is unknown", "subject", subj, "err", err)
	}
}
