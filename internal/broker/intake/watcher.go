package intake

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// SubjectForwarding is where a forwarder announces that it has stored events, or has none to store. The body is
	// its name, which it shares with its standbys. Every node listens, and none responds.
	SubjectForwarding = subject.ImportPrefix + "forwarding"
	// AnnounceEvery is the interval of those announcements.
	AnnounceEvery = 500 * time.Millisecond
	// nameMax fits the names of a stream and a consumer.
	nameMax = 512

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

	mu         sync.Mutex
	known      *record
	confirmed  time.Time            // when known was last found current, by the monotonic clock, or zero
	staleSince time.Time            // when State first found known stale, or zero
	heard      map[string]time.Time // by forwarder
}

// NewWatcher returns a watcher on a node's connection. Call it before the node's first heartbeat and checkpoint: if
// there is no record yet, as after an upgrade or a restore, those show since when no node has run.
func NewWatcher(ctx context.Context, nc *nats.Conn, cfg Config) *Watcher {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	w := &Watcher{cfg: cfg, nc: nc, heard: make(map[string]time.Time)}
	w.js, _ = jetstream.New(nc) // only an option can fail
	w.known = &record{Renewed: w.lastRun(ctx)}
	if !w.known.Renewed.IsZero() {
		// A node that starts next would see this one's heartbeat. The write fails if there is a record.
		_ = store(ctx, w.js, w.known, 0)
	}
	return w
}

// lastRun returns when a node last wrote, or zero. A backup has the checkpoints, but not the heartbeats.
func (w *Watcher) lastRun(ctx context.Context) time.Time {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, bucket := range []string{subject.BucketMembers, subject.BucketCheckpoints} {
		stream, err := w.js.Stream(ctx, "KV_"+bucket)
		if err == nil && stream.CachedInfo().State.LastSeq > 0 {
			return stream.CachedInfo().State.LastTime
		}
	}
	return time.Time{}
}

// State returns what is known of gaps, or nil if nothing has to wait. Without a current record, a time without a node
// may just have ended.
func (w *Watcher) State() *State {
	now := w.cfg.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.known.state(now)
	if w.confirmed.IsZero() || w.known.stale(now) {
		w.staleSince = cmp.Or(w.staleSince, now)
		s.Resumed = w.staleSince
		s.OpenSince = w.staleSince
		s.OpenCause = Cause{Nodes: true}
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
	name := string(m.Data)
	if name == "" || len(name) > nameMax || strings.ContainsFunc(name, unicode.IsControl) { // reports print it
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.heard[name]; known || len(w.heard) < forwardersMax {
		w.heard[name] = w.cfg.Now()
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
	if err := store(ctx, w.js, next, revision); err != nil {
		return nil, err
	}
	return next, nil
}

// read returns the stored record, or the known one in place of one that is missing or invalid.
func (w *Watcher) read(ctx context.Context) (r *record, revision uint64, err error) {
	r, revision, err = load(ctx, w.js)
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(r, w.known), revision, err
}

func (w *Watcher) observe(ctx context.Context, stored *record) *observation {
	began := time.Now()
	o := &observation{refusing: w.refusing(ctx)}
	o.now, o.checking = w.cfg.Now(), min(time.Since(began), requestTimeout)
	if !stored.Renewed.IsZero() {
		o.unwatched = max(o.now.Sub(stored.Renewed)-renewEvery, 0)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.confirmed.IsZero() && time.Since(w.confirmed)+staleAfter < o.unwatched { // the clock was set forward
		o.jumped, o.unwatched = o.unwatched, 0
	}
	o.heard = maps.Clone(w.heard)
	return o
}

// adopt makes a current record the known one, and logs what has changed.
func (w *Watcher) adopt(current *record) {
	w.mu.Lock()
	before, after := w.known.state(current.Renewed), current.state(current.Renewed)
	w.known = current
	w.confirmed = time.Now()
	w.staleSince = time.Time{}
	maps.DeleteFunc(w.heard, func(_ string, at time.Time) bool { return current.Renewed.Sub(at).Abs() > 2*silentAfter })
	w.mu.Unlock()

	if !after.OpenSince.IsZero() && after.OpenCause != before.OpenCause {
		w.cfg.Logger.Warn("events may be missing, so triggers hold the entries that follow a wait", "cause", after.OpenCause.String())
	}
	left := after.Past.waitEnd().Sub(after.Now)
	if left > 0 && !after.Past.Ended.Equal(before.Past.Ended) {
		log := w.cfg.Logger.With(
			"cause", after.Past.String(), "gap", after.Past.length().Round(time.Second).String(), "for", left.Round(time.Second).String())
		if after.Past.Ended.Before(after.Resumed) {
			log.Info("because of a gap before the latest outage, triggers still hold the entries that follow a wait")
		} else {
			log.Info("events could not be stored or forwarded, so triggers hold the entries that follow a wait")
		}
	}
}
