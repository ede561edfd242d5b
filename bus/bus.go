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
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/logform"
)

// Bus is a [partition.Bus] on NATS. It stops calling back once the context passed to [Conn.Open] ends.
//
// Each log reader delivers on its own goroutine. All other callbacks share a few goroutines, so one that
// blocks delays the rest.
type Bus struct {
	*Conn
	inst    Installation
	sets    *ruleSetCache
	saves   *saveScheduler
	records *recordScheduler
	// readClient returns the client for direct gets of snapshots. Its first call connects.
	readClient func() *jsclient.Client

	local *localCopy // nil without KeepLocalCopy
	// restoring says that a restore uses the bus, while the logs accept no messages.
	restoring bool

	ctx   context.Context //nolint:containedctx // the methods take none, so this bounds their work
	stop  context.CancelFunc
	tasks sync.WaitGroup

	revisions       sync.Map // by partition, the newest revision that its log is known to have
	logThrottle     logThrottle
	comparisons     comparisonQueue
	barrier         revisionBarrier
	transitionCache transitionCache
	scanning        chan struct{} // semaphore of the snapshot scans
	trims           chan string   // the subjects of membership records that are due for a trim
	inParts         sync.Map      // the subjects of snapshots that had parts when last seen
	erasers         sync.Map      // *eraser, by partition
	// overwriting is held while a message is erased. The server rewrites its file, and its stream stores nothing meanwhile.
	overwriting sync.Mutex
	copies      copyEraser
	takeover    logform.Cache
	heldRows    heldRows
}

// Open returns the installation's bus, which runs until ctx ends or Close is called. The error wraps
// [ErrNotInstalled] if there is no installation.
func (c *Conn) Open(ctx context.Context) (*Bus, error) {
	inst, err := c.Installation(ctx)
	if err != nil {
		return nil, fmt.Errorf("open: %w", err)
	}
	b := &Bus{Conn: c, inst: inst, sets: &ruleSetCache{defs: c.Definitions()}, scanning: make(chan struct{}, runtime.GOMAXPROCS(0))}
	b.saves = newSaveScheduler(runtime.GOMAXPROCS(0))
	b.records = newRecordScheduler()
	b.readClient = sync.OnceValue(b.connectForReads)
	b.ctx, b.stop = context.WithCancel(ctx)
	b.trims = make(chan string, trimsMax)
	b.start(b.runTrims)
	return b, nil
}

// Close stops all readers and requests and waits for them. It leaves the connection open.
func (b *Bus) Close() {
	b.stop()
	b.tasks.Wait()
}

// start runs f on a goroutine that Close waits for. f must return soon after the bus's context ends.
func (b *Bus) start(f func()) {
	if b.ctx.Err() == nil {
		b.tasks.Go(f)
	}
}

// logInterval is the minimum time between log lines about one kind of failure.
const logInterval = 5 * time.Second

// logThrottle records when each kind of failure was last logged.
type logThrottle struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// allow reports whether a kind of failure may be logged now, and records it if so.
func (c *logThrottle) allow(what string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, ok := c.last[what]; ok && now.Sub(last) < logInterval {
		return false
	}
	if c.last == nil {
		c.last = make(map[string]time.Time)
	}
	c.last[what] = now
	return true
}

// awaitRetry logs a failure and sleeps for the backoff. It returns false if the bus has stopped.
func (b *Bus) awaitRetry(attempts int, err error, what string, attrs ...any) bool {
	if b.ctx.Err() != nil {
		return false
	}
	b.logRetry(attempts, err, what, attrs...)
	return retry.Sleep(b.ctx, jsclient.Backoff(attempts)) == nil
}

// retryInBackground runs try on a goroutine until it succeeds, and then calls done. Failures
// are logged with attrs.
func (b *Bus) retryInBackground(what string, try func(context.Context) error, done func(), attrs ...any) {
	b.start(func() {
		for attempts := 1; ; attempts++ {
			err := try(b.ctx)
			if b.ctx.Err() != nil {
				return
			}
			if err == nil {
				done()
				return
			}
			if !b.awaitRetry(attempts, err, what, attrs...) {
				return
			}
		}
	})
}

// logRetry logs a request's failures number 1, 2, 4, 8 and so on. When many requests of one kind fail
// together, as on a slow server, it logs one per logInterval.
func (b *Bus) logRetry(attempts int, err error, what string, attrs ...any) {
	if bits.OnesCount(uint(attempts)) != 1 || !b.logThrottle.allow(what, time.Now()) {
		return
	}
	b.log.Warn("retrying", append([]any{slog.String("what", what), slog.Int("attempts", attempts), slog.Any("err", err)}, attrs...)...)
}

// retryAsync calls try with backoff until it succeeds or the bus stops. try must not block, and must call end
// once with its result.
func (b *Bus) retryAsync(what string, try func(end func(error))) { b.attemptAsync(1, what, try) }

func (b *Bus) attemptAsync(n int, what string, try func(end func(error))) {
	if b.ctx.Err() != nil {
		return
	}
	try(func(err error) {
		if err == nil || b.ctx.Err() != nil {
			return
		}
		b.logRetry(n, err, what)
		time.AfterFunc(jsclient.Backoff(n), func() { b.attemptAsync(n+1, what, try) })
	})
}

// store publishes m once and reports the outcome.
func (b *Bus) store(via *jsclient.Requester, m *nats.Msg, done func(outcome partition.Outcome, seq uint64)) {
	via.Send(m, b.outcomeOf(m, done))
}

// storePooled is store for a write that must not be used afterwards.
func (b *Bus) storePooled(via *jsclient.Requester, w *jsclient.PooledWrite, done func(outcome partition.Outcome, seq uint64)) {
	via.SendPooled(w, b.outcomeOf(&w.Msg, done))
}

// outcomeOf returns the handler of the response to a write. It does not retain m.
func (b *Bus) outcomeOf(m *nats.Msg, done func(outcome partition.Outcome, seq uint64)) func(*nats.Msg, error) {
	subj, size := m.Subject, len(m.Data)
	return func(response *nats.Msg, err error) {
		if b.ctx.Err() != nil {
			return
		}
		r, err := jsclient.ReadAck(response, err)
		switch {
		case err != nil:
			b.logDoubt(subj, size, err)
			b.reportDoubt(func() { done(partition.Doubt, 0) })
		case r.Refused():
			done(partition.Refused, 0)
		default:
			done(partition.Stored, r.Seq)
		}
	}
}

// reportDoubt calls report after a short delay. A server without storage or a leader fails at once and the
// partition retries at once, so they would otherwise spin.
func (b *Bus) reportDoubt(report func()) {
	time.AfterFunc(jsclient.BackoffMin, func() {
		if b.ctx.Err() == nil {
			report()
		}
	})
}

// logDoubt logs why a write is in doubt. Transient causes go to the debug level; the others are logged once
// per logInterval each.
func (b *Bus) logDoubt(subj string, size int, err error) {
	switch {
	case errors.Is(err, nats.ErrMaxPayload):
		if b.logThrottle.allow("too large", time.Now()) {
			b.log.Error("write exceeds the server's max_payload: raise it in the NATS configuration",
				"subject", subj, "bytes", size, "max_payload", b.nc.MaxPayload())
		}
	case errors.As(err, new(*jsclient.APIError)) && !jsclient.IsCode(err, jsclient.CodeConflict):
		if b.logThrottle.allow("refused: "+err.Error(), time.Now()) {
			b.log.Warn("write not acknowledged; its outcome is unknown", "subject", subj, "err", err)
		}
	default:
		b.log.Debug("write not acknowledged; its outcome is unknown", "subject", subj, "err", err)
	}
}

// notify signals a channel that has a buffer of one, without blocking.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
