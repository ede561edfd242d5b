package traitsync

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// The loads of all models take turns. A load that comes before the previous revision is complete lets sweeps fall
// behind without end, and erasures, backfills and exports wait for them. A log may also skip a revision that another
// follows at once, which would lose its news.
//
// So a run takes the turn once every revision is complete, and keeps it until its own is. If its sweep took 10 s, it
// leaves the turn blocked for another 40 s.

const (
	turnRecords, turnKey = "model-turn", "all"
	// turnLease is how long the turn stays with a node that has failed.
	turnLease = 10 * time.Second
	// restFactor is how many times as long as a sweep the rest after it is.
	restFactor = 4
	// briefSweep is the part of a sweep that needs no rest. A small installation's loads thus follow each other at once.
	briefSweep = 250 * time.Millisecond
	// The pauses between two looks at the nodes.
	pollMin, pollMax = 10 * time.Millisecond, 250 * time.Millisecond
)

var errTurnLost = errors.New("this node was paused, and another load has taken its turn")

// turnRecord says until when no other load may begin.
type turnRecord struct {
	Holder string    `json:"holder"`
	Until  time.Time `json:"until"` // by the servers' clock
}

// turn is one load's place in the order of loads.
type turn struct {
	conn      *bus.Conn
	revisions func(context.Context) (syncs.Revisions, error)
	log       *slog.Logger
	token     string
	complete  uint64        // the newest revision when the turn was taken
	swept     time.Duration // how long the nodes were seen to sweep for this load
}

func newTurn(conn *bus.Conn, job *syncs.Job) *turn {
	return &turn{conn: conn, revisions: job.Revisions, log: job.Log, token: rand.Text()}
}

// run waits for the turn, calls store with the revision that its load must follow, and returns once the revision that
// it stored is complete. If an edit comes first, the load waits for that too.
func (t *turn) run(ctx context.Context, store func(follows uint64) (revision uint64, err error)) error {
	for {
		if err := t.attempt(ctx, store); !errors.Is(err, model.ErrOvertaken) {
			return err
		}
	}
}

func (t *turn) attempt(ctx context.Context, store func(follows uint64) (revision uint64, err error)) error {
	if err := t.poll(ctx, t.take); err != nil {
		return err
	}
	defer t.release(ctx)
	stopRenewing := retry.Every(turnLease/5, func(time.Time) {
		_ = t.keep(ctx, turnLease) // the next tick tries again
	})
	defer stopRenewing()
	revision, err := store(t.complete)
	if err != nil {
		return err
	}
	return t.awaitComplete(ctx, revision)
}

// release ends the turn with its rest, also if the run was stopped.
func (t *turn) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := t.keep(ctx, restAfter(t.swept)); err != nil {
		t.log.Warn("the rest after a model's load was not recorded", "err", err)
	}
}

func restAfter(sweep time.Duration) time.Duration { return restFactor * max(sweep-briefSweep, 0) }

// poll calls done until it reports true. It outlasts transient errors, because a run waits through a failover.
func (t *turn) poll(ctx context.Context, done func(context.Context) (bool, error)) error {
	for attempt := 0; ; attempt++ {
		reached, err := done(ctx)
		if err != nil && !bus.Passes(err) && !errors.Is(err, bus.ErrRecordChanged) {
			return err
		}
		if reached && err == nil {
			return nil
		}
		if err := retry.Sleep(ctx, retry.Backoff(attempt/4, pollMin, pollMax)); err != nil {
			return err
		}
	}
}

// progress returns how far the nodes are. While that is unknown, they have reached nothing.
func (t *turn) progress(ctx context.Context) syncs.Revisions {
	reached, err := t.revisions(ctx)
	if err != nil {
		t.log.Debug("a model's load is still waiting", "err", err)
		return syncs.Revisions{}
	}
	return reached
}

// take takes the turn if it is free, and every revision is complete.
func (t *turn) take(ctx context.Context) (bool, error) {
	var current turnRecord
	record, err := t.conn.Records(turnRecords).GetJSON(ctx, turnKey, &current)
	if err != nil || (current.Holder != t.token && current.Until.After(t.conn.Now())) {
		return false, err
	}
	newest, err := t.conn.Definitions().Manifest(ctx)
	if err != nil || t.progress(ctx).Complete < newest.Revision {
		return false, err
	}
	t.complete = newest.Revision
	return true, t.write(ctx, record.Revision, turnLease)
}

// keep blocks the turn for some time from now, if it is still this load's.
func (t *turn) keep(ctx context.Context, d time.Duration) error {
	var current turnRecord
	record, err := t.conn.Records(turnRecords).GetJSON(ctx, turnKey, &current)
	if err != nil {
		return err
	}
	if current.Holder != t.token {
		return errTurnLost
	}
	return t.write(ctx, record.Revision, d)
}

func (t *turn) write(ctx context.Context, revision uint64, d time.Duration) error {
	next := turnRecord{Holder: t.token}
	if d > 0 { // otherwise a node whose clock is slightly behind would wait
		next.Until = t.conn.Now().Add(d).UTC()
	}
	_, err := t.conn.Records(turnRecords).SwapJSON(ctx, turnKey, next, revision)
	return err
}

// awaitComplete waits until a revision is complete, and measures its sweep. An outage, or a pause of this node, is no
// part of the sweep, and must not cause a rest of hours.
func (t *turn) awaitComplete(ctx context.Context, revision uint64) error {
	looked := time.Now()
	return t.poll(ctx, func(ctx context.Context) (bool, error) {
		reached := t.progress(ctx)
		if reached.Sweeping {
			t.swept += min(time.Since(looked), 4*pollMax)
		}
		looked = time.Now()
		return reached.Complete >= revision, nil
	})
}

// awaitLive waits until every log has a revision.
func (t *turn) awaitLive(ctx context.Context, revision uint64) error {
	return t.poll(ctx, func(ctx context.Context) (bool, error) {
		return t.progress(ctx).Live >= revision, nil
	})
}
