package intake

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	// SubjectForwarding is where a forwarder announces that it has stored events, or has none to store. The body is
	// its name, which it shares with its standbys. Every node listens, and none responds.
	SubjectForwarding = subject.ImportPrefix + "forwarding"
	// AnnounceEvery is the interval of those announcements.
	AnnounceEvery = 500 * time.Millisecond
	// nameMax fits the names of a stream and a consumer.
	nameMax = 512

	// The record is in a bucket that backups leave out, and whose readers ignore keys that are no numbers.
	recordStream  = "KV_" + subject.BucketPartitions
	recordSubject = "$KV." + subject.BucketPartitions + ".intake"

	requestTimeout = 2 * time.Second
)

// Config configures a [Watcher]. Only Logger is optional.
type Config struct {
	Partitions int
	Now        func() time.Time // the servers' clock
	// Serving reports whether the node accepts events. Until it does, it only reads the record.
	Serving func() bool
	Logger  *slog.Logger
}

// Watcher is one node's part in finding gaps. It is safe for concurrent use.
type Watcher struct {
	cfg Config
	nc  *nats.Conn
	js  jetstream.JetStream
	// confirmed is when the record was last found current, by the monotonic clock. Only Run uses it.
	confirmed time.Time

	mu         sync.Mutex
	known      *record
	staleSince time.Time            // when State first found known stale, or zero
	heard      map[string]time.Time // by forwarder
}

// NewWatcher returns a watcher on a node's connection. Call it before the node's first heartbeat: if there is no record
// yet, as after an upgrade, the last heartbeat shows since when no node has run.
func NewWatcher(ctx context.Context, nc *nats.Conn, cfg Config) *Watcher {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	w := &Watcher{cfg: cfg, nc: nc, known: new(record), heard: make(map[string]time.Time)}
	w.js, _ = jetstream.New(nc) // only an option can fail
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if heartbeats, err := w.js.Stream(ctx, "KV_"+subject.BucketMembers); err == nil && heartbeats.CachedInfo().State.LastSeq > 0 {
		w.known.Renewed = heartbeats.CachedInfo().State.LastTime
	}
	return w
}

// State returns what is known of gaps, or nil if nothing has to wait. While the record is stale, a gap counts as open.
func (w *Watcher) State() *State {
	now := w.cfg.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &State{Now: now, Past: w.known.Past}
	s.OpenSince, _ = w.known.open()
	if now.Sub(w.known.Renewed).Abs() > staleAfter {
		w.staleSince = cmp.Or(w.staleSince, now)
		s.OpenSince = w.staleSince
	}
	if s.OpenSince.IsZero() && !s.Past.waitEnd().After(now) {
		return nil
	}
	return s
}

// Run keeps the record and [Watcher.State] current until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	announcements, err := w.nc.Subscribe(SubjectForwarding, w.hear)
	if err != nil {
		w.cfg.Logger.Error("this node cannot listen to forwarders", "err", err)
		return
	}
	defer func() { _ = announcements.Unsubscribe() }() // it fails only on a closed connection
	for ctx.Err() == nil {
		wait := retryEvery
		current, err := w.refresh(ctx)
		if err != nil {
			w.cfg.Logger.Debug("the record of gaps was not renewed", "err", err)
		}
		if current != nil {
			w.adopt(current)
			wait = current.interval()
		}
		_ = retry.Sleep(ctx, wait) // the loop checks ctx
	}
}

func (w *Watcher) hear(m *nats.Msg) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, known := w.heard[string(m.Data)]
	hasRoom := known || len(w.heard) < forwardersMax
	if hasRoom && len(m.Data) > 0 && len(m.Data) <= nameMax {
		w.heard[string(m.Data)] = w.cfg.Now()
	}
}

// refresh returns the current record, which it renews unless another node just has. It returns nil if the record is
// due, but the node does not serve yet.
func (w *Watcher) refresh(ctx context.Context) (*record, error) {
	stored, revision, err := w.read(ctx)
	if err != nil {
		return nil, err
	}
	if revision > 0 && w.cfg.Now().Sub(stored.Renewed).Abs() < stored.interval()*3/4 {
		return stored, nil
	}
	if !w.cfg.Serving() {
		return nil, nil
	}
	next := stored.renewed(w.observe(ctx, stored))
	data, _ := json.Marshal(next)                       // it has no value that can fail
	ctx, cancel := context.WithTimeout(ctx, renewEvery) // the next read finds a write that took longer
	defer cancel()
	if _, err := w.js.Publish(ctx, recordSubject, data, jetstream.WithExpectLastSequencePerSubject(revision)); err != nil {
		return nil, err
	}
	return next, nil
}

// read returns the stored record, or the known one in place of one that is missing or invalid.
func (w *Watcher) read(ctx context.Context) (r *record, revision uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := natslink.Resend(ctx, func(ctx context.Context) (*leader.Message, error) {
		return leader.Get(ctx, w.nc, recordStream, leader.Query{Last: recordSubject})
	})
	if err != nil {
		return nil, 0, err
	}
	if m != nil {
		r, revision = new(record), m.Seq
		if json.Unmarshal(m.Data, r) == nil {
			return r, revision, nil
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.known, revision, nil
}

func (w *Watcher) observe(ctx context.Context, stored *record) *observation {
	o := &observation{refusing: w.refusing(ctx)}
	o.now = w.cfg.Now()
	if !stored.Renewed.IsZero() {
		o.unwatched = max(o.now.Sub(stored.Renewed)-renewEvery, 0)
	}
	if !w.confirmed.IsZero() && time.Since(w.confirmed)+staleAfter < o.unwatched { // the clock was set forward
		o.jumped, o.unwatched = o.unwatched, 0
	}
	if !o.refusing {
		o.silences = w.silences(ctx, Gap{Began: o.now.Add(-o.unwatched), Ended: o.now})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	o.heard = maps.Clone(w.heard)
	return o
}

// adopt makes a current record the known one, and logs what has changed.
func (w *Watcher) adopt(current *record) {
	w.confirmed = time.Now()
	w.mu.Lock()
	before := w.known
	w.known, w.staleSince = current, time.Time{}
	maps.DeleteFunc(w.heard, func(_ string, at time.Time) bool { return current.Renewed.Sub(at).Abs() > 2*silentAfter })
	w.mu.Unlock()

	_, causeBefore := before.open()
	if _, cause := current.open(); cause != "" && cause != causeBefore {
		w.cfg.Logger.Warn("events may be missing, so triggers hold the entries that follow a wait", "cause", cause)
	}
	left := current.Past.waitEnd().Sub(current.Renewed)
	if left > 0 && !current.Past.Ended.Equal(before.Past.Ended) {
		w.cfg.Logger.Info("events could not be stored or forwarded, so triggers hold the entries that follow a wait",
			"gap", current.Past.length().Round(time.Second).String(), "for", left.Round(time.Second).String())
	}
}
