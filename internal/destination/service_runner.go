package destination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/wire/pause"
)

const (
	// switchPollEvery is how often a node with destinations looks for a Pause or Resume.
	switchPollEvery = 250 * time.Millisecond
	// restartWaitMax bounds the wait before a destination that cannot run is tried again.
	restartWaitMax = 10 * time.Second
	sweepEvery     = 30 * time.Second
	// sweepMax is how many dead letters one sweep reads.
	sweepMax = 1000
)

// runner keeps one supervisor for each stored destination of a node. Only the goroutine of Run changes it.
type runner struct {
	*Service
	supervisors map[string]*supervisor // by the destination's name
	supervised  []*stored              // their destinations
	running     sync.WaitGroup
	swept       uint64 // the last dead letter that sweep has read

	// These are as of the last poll.
	switches   uint64 // the latest revision of any switch
	lastPeers  []string
	reconnects uint64
}

// supervisor is the goroutine that runs the engine of one version of a destination.
type supervisor struct {
	version string
	stop    context.CancelFunc
	done    chan struct{} // closed when it has ended, which is after all its predecessors
}

// Run runs the stored destinations until ctx ends. Every node does so, and for
// each destination one of them is active.
func (s *Service) Run(ctx context.Context) {
	stopHub, err := s.hub.Start()
	if err != nil {
		s.log.Error("this node cannot respond to workers", "err", err)
	}
	defer stopHub()
	defer s.shareLoads()()
	// It lasts as long as the connection, because other nodes await this one's response until it has left the cluster.
	if _, err := s.conn.NATS().Subscribe(subjectJobs, s.respondWithJobs); err != nil {
		s.log.Error("this node cannot hand over its workers' jobs", "err", err)
	}
	defer s.jobs.background.Wait()
	r := &runner{Service: s, supervisors: make(map[string]*supervisor)}
	defer r.running.Wait()
	defer s.FinishWork(context.WithoutCancel(ctx))
	changed := make(chan struct{}, 1)
	for _, kind := range []string{catalog.Kind, control.KindChannel} {
		r.running.Go(func() { s.control.Watch(ctx, kind, func([]control.Resource) { notify(changed) }) })
	}
	r.running.Go(func() { s.volunteer(ctx) })
	r.running.Go(func() { s.shareRates(ctx) })
	r.running.Go(func() { s.balance(ctx) })
	r.running.Go(func() { s.watchAdvisories(ctx) })
	r.watch(ctx, changed)
}

// watch reconciles after each change of a document, a switch or the level, until ctx ends.
func (r *runner) watch(ctx context.Context, changed <-chan struct{}) {
	poll := time.NewTicker(switchPollEvery)
	defer poll.Stop()
	sweep := time.NewTicker(sweepEvery)
	defer sweep.Stop()
	stale := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			stale = true
		case <-sweep.C:
			r.sweep(ctx)
		case <-poll.C:
		}
		r.noticeChanges()
		if r.noticeSwitches(ctx) || r.finalizedSince(ctx, r.supervised) {
			stale = true
		}
		if stale {
			err := r.reconcile(ctx)
			stale = err != nil // a failed read is retried at the next poll
		}
	}
}

// noticeSwitches reports whether a pause, a resume or a skip has been stored since it last did so.
func (r *runner) noticeSwitches(ctx context.Context) bool {
	if len(r.supervisors) == 0 {
		return false
	}
	latest, err := r.conn.Records(pause.Records).Latest(ctx)
	if err != nil || latest == r.switches {
		return false
	}
	r.switches = latest
	return true
}

// noticeChanges wakes the idle destinations after a reconnection, or when nodes join or leave.
func (r *runner) noticeChanges() {
	peers := r.peers()
	reconnects := r.conn.NATS().Stats().Reconnects
	if reconnects != r.reconnects || !slices.Equal(peers, r.lastPeers) {
		r.lastPeers, r.reconnects = peers, reconnects
		r.host.wake()
	}
}

// reconcile gives each stored destination a supervisor of its current version, and stops those of deleted ones.
func (r *runner) reconcile(ctx context.Context) error {
	all, err := r.all(ctx)
	if err != nil {
		return err
	}
	r.supervised = all
	unmatched := r.supervisors
	r.supervisors = make(map[string]*supervisor, len(all))
	for _, d := range all {
		name := d.Destination.Name
		r.supervisors[name] = r.supervisorFor(ctx, d, unmatched[name])
		delete(unmatched, name)
	}
	for _, deleted := range unmatched {
		deleted.stop()
	}
	owners := byGeneration(all)
	for generation := range r.jobs.all() {
		if owners[generation] == nil {
			r.jobs.remove(generation) // rule 40d
		}
	}
	if len(unmatched) > 0 {
		r.sweep(ctx)
	}
	return nil
}

// supervisorFor returns old if that runs d's version, and otherwise starts its replacement. old may be nil.
func (r *runner) supervisorFor(ctx context.Context, d *stored, old *supervisor) *supervisor {
	version := fmt.Sprintf("%s %s %t", d.durable(), d.Revision, d.Destination.Form)
	if old != nil && old.version == version {
		return old
	}
	r.limitJobs(d)
	ctx, stop := context.WithCancel(ctx)
	next := &supervisor{version: version, stop: stop, done: make(chan struct{})}
	r.running.Go(func() {
		defer close(next.done)
		if old != nil {
			// Neither erasures nor added audiences wait for the old engine.
			mayAddSubjects := d.Destination.RemoveErased || d.reach != nil
			if d.invalid == nil && mayAddSubjects {
				_, _, _ = r.prepare(ctx, d) // runOnce repeats it
			}
			old.stop()
			<-old.done // rule 40a
		}
		r.supervise(ctx, d)
	})
	return next
}

// limitJobs limits the running jobs of a destination that hands out no more, and lifts the limit once it does again
// (rule 40d).
func (r *runner) limitJobs(d *stored) {
	switch g := r.jobs.all()[d.generation()]; {
	case g == nil:
	case d.paused() || !d.group():
		g.takeBackAll(takeBackAfter)
	default:
		g.keepAll()
	}
}

// supervise runs a destination until ctx ends, and restarts it after a failure. While this node may
// not send to it, it does not pull, which leaves the destination to a node that may.
func (s *Service) supervise(ctx context.Context, d *stored) {
	if d.group() { // a stopping node leaves its groups first
		var stop context.CancelFunc
		ctx, stop = context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(s.jobs.open, stop)()
	}
	var logged string
	refused := false
	for n := 1; ctx.Err() == nil; n++ {
		err := s.runOnce(ctx, d, refused)
		if err == nil || ctx.Err() != nil {
			return
		}
		if errors.Is(err, errEdited) {
			return
		}
		if errors.Is(err, errReleased) {
			s.log.Info("released a destination to a node with fewer", "destination", d.Destination.Name)
			continue
		}
		refused = refused || isRefusal(err)
		if err.Error() != logged {
			logged = err.Error()
			s.log.Error("a destination cannot run on this node; retrying", "destination", d.Destination.Name, "err", err)
		}
		_ = retry.Sleep(ctx, backoff(250*time.Millisecond, restartWaitMax, n)) // the loop checks ctx
	}
}

// runOnce runs one engine until it ends. If it cannot start one, it stores the reason for the destination's status.
func (s *Service) runOnce(ctx context.Context, d *stored, refused bool) error {
	if d.invalid != nil {
		return d.invalid
	}
	// The consumer comes first, so that transitions are kept and counted while the
	// destination is paused or lacks a secret (rule 40a).
	bare, consumer, err := s.prepare(ctx, d)
	if err != nil || d.paused() {
		return err
	}
	e, err := s.checkedEngine(ctx, d, refused)
	if err == nil {
		defer e.Close()
		e.filter.paused = s.newSwitchCheck(d).holds // rule 40b
		return e.Run(ctx)
	}
	if info := consumer.CachedInfo(); info.NumWaiting == 0 && pinOf(info) == "" { // no other node runs it either
		r := readReport(&info.Config)
		r.Problem = err.Error()
		bare.update(ctx, info, settings{ackWait: ackWait, report: r.encode()})
	}
	return err
}

// checkedEngine returns an engine. It checks the receiver's address first if this node has been refused before.
func (s *Service) checkedEngine(ctx context.Context, d *stored, refused bool) (*Engine, error) {
	if refused {
		if err := s.permitted(ctx, &d.Destination); err != nil {
			return nil, err
		}
	}
	return s.engine(d)
}

// prepare returns a destination's consumer, which it creates if necessary, and an engine
// without a sender.
func (s *Service) prepare(ctx context.Context, d *stored) (*Engine, jetstream.Consumer, error) {
	bare, err := New(s.conn.NATS(), d.Config)
	if err != nil {
		return nil, nil, err
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	consumer, err := bare.js.Consumer(call, subject.StreamTransitions, bare.durable)
	if err == nil {
		consumer, err = bare.followEdit(call, consumer)
	}
	if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return bare, consumer, err
	}
	if edited := !d.updated.Equal(d.Created); edited {
		replaces, err := bare.hasOtherConsumer(call)
		if err != nil {
			return nil, nil, err
		}
		if replaces {
			bare.cfg.Since = d.updated
		}
	}
	consumer, created, err := bare.consumer(ctx)
	if created {
		bare.log.Info("destination created", "notice", Notice(&d.Destination))
	}
	return bare, consumer, err
}

// hasOtherConsumer reports whether a stored destination still has the consumer of an audience that it read before.
func (e *Engine) hasOtherConsumer(ctx context.Context) (found bool, err error) {
	stream, err := e.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return false, err
	}
	generation := e.cfg.generation()
	names := stream.ConsumerNames(ctx)
	for name := range names.Name() {
		if generationOf(name) == generation && name != e.durable {
			found = true
		}
	}
	return found, names.Err()
}

// generationOf returns the part of a stored destination's consumer name that all of its
// consumers share.
func generationOf(consumer string) string {
	return consumer[:max(len(consumer)-catalog.DigestLength, 0)]
}

func byGeneration(all []*stored) map[string]*stored {
	found := make(map[string]*stored, len(all))
	for _, d := range all {
		found[d.generation()] = d
	}
	return found
}

// sweep removes what no destination needs any more. A failure is repaired by the
// next sweep.
func (r *runner) sweep(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	in, err := inspect(ctx, r.js)
	if err == nil && len(in.consumers)+len(in.clients) > 0 {
		var parked jetstream.Stream
		if parked, err = in.js.Stream(ctx, subject.StreamParked); err == nil {
			err = errors.Join(r.sweepConsumers(ctx, in, parked), r.sweepDeadLetters(ctx, parked))
		}
	}
	err = errors.Join(err, r.sweepOutcomes(ctx), sweepRemovals(ctx, r.js))
	if err != nil {
		r.log.Debug("destinations were not swept", "err", err)
	}
}

// sweepConsumers deletes the positions and dead letters of deleted destinations.
// The consumers were listed first, so a new destination's cannot look unused.
func (r *runner) sweepConsumers(ctx context.Context, in *inspector, parked jetstream.Stream) error {
	all, err := r.all(ctx)
	if err != nil {
		return err
	}
	owners := byGeneration(all)
	for name := range in.consumers {
		d := owners[generationOf(name)]
		// The previous audience's consumer stays until the next one exists.
		used := d != nil && (name == d.durable() || d.invalid != nil || in.consumers[d.durable()] == nil)
		if used || !strings.HasPrefix(name, storedPrefix) {
			continue
		}
		for _, advisories := range subject.ParkedBy(name) {
			if err := parked.Purge(ctx, jetstream.WithPurgeSubject(advisories)); err != nil {
				return err
			}
		}
		for _, stream := range []string{subject.StreamParked, subject.StreamTransitions} {
			err := in.js.DeleteConsumer(ctx, stream, name)
			if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
				return err
			}
		}
	}
	return nil
}

// sweepDeadLetters deletes the false dead letters that watchAdvisories has missed.
func (r *runner) sweepDeadLetters(ctx context.Context, parked jetstream.Stream) (err error) {
	if r.swept < parked.CachedInfo().State.LastSeq {
		r.swept, err = deleteFalseDeadLetters(ctx, parked, r.swept, sweepMax)
	}
	return err
}
