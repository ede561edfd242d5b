package destination

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
)

// A mirror with on_erasure: remove also consumes a subject of its own. Before an erasure
// deletes a membership, it stores an exit there: a removal. That follows the user's pending
// transitions and precedes those of a new profile, and is retried like any other. It is the last
// copy of the user's data, so it is overwritten as soon as its delivery has ended.

// removalKept is how long a removal that cannot be delivered is kept.
const removalKept = 30 * 24 * time.Hour

func (r *record) isRemoval() bool { return r.Cause == usher.CauseErased }

// filterSubjects returns the subjects that the destination's consumer reads.
func (e *Engine) filterSubjects() []string {
	d := &e.cfg.Destination
	all := []string{subject.TransitionsAll}
	if d.Audience != usher.AllAudiences {
		all[0] = subject.Transitions(string(d.Audience))
	}
	if d.RemoveErased {
		all = append(all, subject.Removals(e.durable))
	}
	if e.cfg.campaign() {
		all = append(all, e.summonsSubject())
	}
	return all
}

// removal decides on a removal. It waits until the erasure has deleted the membership, so that
// no pending entry can follow it.
func (f *filter) removal(ctx context.Context, d *delivery) (verdict, error) {
	token, err := subject.Encode(string(d.Key))
	if err != nil {
		return verdict{}, err
	}
	last, err := f.read(ctx, query{Last: subject.Transition(string(d.Audience), token)})
	switch {
	case err != nil:
		return verdict{}, err
	case last != nil && last.seq < d.seq:
		return verdict{wait: min(max(time.Since(d.arrived), freshFor), retryWaitMin)}, nil
	case last != nil && d.onlyCurrent && last.Type == usher.Entered && f.sameAddress(d.record, last):
		return verdict{skip: SkipSuperseded}, nil
	}
	return verdict{send: d.record}, nil
}

// deleteRemovals overwrites the removals among acknowledged outcomes. The nodes' sweep makes up
// for a failure, and for a webhook, which may not delete.
func (e *Engine) deleteRemovals(ctx context.Context, outcomes []outcome) {
	for _, o := range outcomes {
		if !o.isRemoval() || !e.cfg.stored() {
			continue
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		if stream, err := e.js.Stream(call, subject.StreamTransitions); err == nil {
			_ = stream.SecureDeleteMsg(call, o.seq)
		}
		cancel()
	}
}

// sweepRemovals overwrites the removals that are acknowledged, expired, or no longer asked for.
func sweepRemovals(ctx context.Context, js jetstream.JetStream) error {
	stream, err := js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	// Listing them does not depend on how many transitions lie in between.
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(subject.RemovalsAll))
	if err != nil {
		return err
	}
	consumers := make(map[string]bool)
	for removal := range info.State.Subjects {
		consumers[subject.RemovalConsumer(removal)] = true
	}
	for name := range consumers {
		err = errors.Join(err, sweepRemovalsOf(ctx, stream, name))
	}
	return err
}

func sweepRemovalsOf(ctx context.Context, stream jetstream.Stream, name string) error {
	needed := uint64(math.MaxUint64) // the first sequence
	consumer, err := stream.Consumer(ctx, name)
	if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return err
	}
	if err == nil && slices.Contains(consumer.CachedInfo().Config.FilterSubjects, subject.Removals(name)) {
		needed = consumer.CachedInfo().AckFloor.Stream + 1
	}
	for {
		m, err := stream.GetMsg(ctx, 1, jetstream.WithGetMsgSubject(subject.Removals(name)))
		stillKept := err == nil && m.Sequence >= needed && time.Since(m.Time) < removalKept
		if errors.Is(err, jetstream.ErrMsgNotFound) || stillKept {
			return nil
		}
		if err == nil {
			err = stream.SecureDeleteMsg(ctx, m.Sequence)
		}
		if err != nil {
			return fmt.Errorf("delete a removal: %w", err)
		}
	}
}
