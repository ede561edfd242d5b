package syncs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// runTimeout bounds a whole run. The engine ends one whose source is silent much sooner.
	runTimeout = 12 * time.Hour
	// releaseTimeout bounds the handover of a stopped run; after it the lease expires.
	releaseTimeout = 2 * time.Second
	// takeoversMax ends a run that may itself be killing its nodes, as by exhausting their memory.
	takeoversMax = 3
)

var (
	errNotDue    = errors.New("the sync is not due")
	errLeaseLost = errors.New("another node has taken the run over")
)

// leasedRun is a run that this node has claimed.
type leasedRun struct {
	*Service
	sync  *stored
	lease lease
}

// claim takes the lease of a sync that is due. It reads the document again, because another
// node may already have run a newer version.
func (s *Service) claim(ctx context.Context, sync *stored) (*leasedRun, error) {
	current, err := s.find(ctx, sync.Name)
	if err != nil {
		return nil, err
	}
	r, err := s.edit(ctx, sync, func(r *record) error {
		now := s.conn.Now()
		if at, scheduled := sync.due(r); !scheduled || at.After(now) || current.Version != sync.Version {
			return errNotDue
		}
		l := &lease{Token: rand.Text(), Node: s.config.Node, Expires: now.Add(s.config.Lease), Version: sync.Version, Serves: r.Requested}
		if r.Lease != nil {
			l.resume(r.Lease)
		}
		r.lapse(sync.Version)
		l.Options = *l.Options.with(r.Request)
		r.Lease, r.Request = l, nil
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &leasedRun{s, sync, *r.Lease}, nil
}

// holding changes the record if the lease is still this run's.
func (l *leasedRun) holding(ctx context.Context, change func(*record)) error {
	_, err := l.edit(ctx, l.sync, func(r *record) error {
		if r.Lease == nil || r.Lease.Token != l.lease.Token {
			return errLeaseLost
		}
		change(r)
		return nil
	})
	return err
}

// perform runs the sync and records the result. If ctx ends first, it releases the lease, and
// the next node to claim it resumes the run.
func (l *leasedRun) perform(ctx context.Context) {
	log := l.config.Logger.With("sync", l.sync.Name)
	result := &Run{Started: l.conn.Now().UTC(), Node: l.config.Node, Mode: ModeFull, Model: l.sync.model}
	job := &Job{
		Spec: l.sync.Spec, Version: l.sync.Version, Reloaded: l.sync.Reloaded, State: l.sync.stateID(), Options: l.lease.Options, Log: log,
		Revisions: l.config.Revisions,
	}
	begun := time.Now()
	failure := l.whileLeased(ctx, func(ctx context.Context) (err error) {
		if l.lease.Takeovers >= takeoversMax {
			return fmt.Errorf("%d nodes in a row stopped responding during this run", takeoversMax)
		}
		defer recovered(&err)
		var columns Columns
		job.OnTexts, job.OnSuggestion = columns.AddTexts, columns.Suggested.Add
		job.OnTraits = func(entity string, paths []string) {
			columns.Entity, columns.Paths = entity, paths
			compared, err := CompareColumns(ctx, l.control, &columns)
			result.Warning = compared.Warning
			if err != nil {
				log.Warn("the columns of a sync were not compared with the definitions", "err", err)
			}
		}
		return l.config.Engine.Run(ctx, l.conn, job, result)
	})
	result.Seconds = time.Since(begun).Round(time.Millisecond).Seconds()
	change := func(r *record) { l.finish(r, result) }
	switch {
	case failure == nil:
		log.Debug("sync finished", "mode", result.Mode, "rows", result.Rows, "updated", result.Updated, "removed", result.Removed)
	case ctx.Err() != nil:
		change = func(r *record) { r.Lease.Expires, r.Lease.Released = time.Time{}, true }
	default:
		result.Error, result.Code = clip(failure.Error()), CodeFailed
		if known, ok := errors.AsType[*RunError](failure); ok {
			result.Code = known.Code
		}
		log.Error("sync failed", "code", result.Code, "err", failure)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := l.holding(ctx, change); err != nil {
		log.Warn("the result of a sync was not recorded, so it runs again", "err", err)
	}
}

func (l *leasedRun) finish(r *record, result *Run) {
	r.Lease = nil
	r.Served = l.lease.Serves
	r.Version = l.sync.Version
	r.Ended = l.conn.Now().UTC()
	r.LastRun = result
	r.Failures++
	if result.Code == "" {
		r.Failures, r.LastSuccess = 0, r.Ended
		if result.Mode == ModeFull {
			r.FullRun = time.Duration(result.Seconds * float64(time.Second))
		}
	}
}

// whileLeased renews the lease while work runs, and stops work if the lease is lost.
func (l *leasedRun) whileLeased(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, runTimeout, fmt.Errorf("the run took longer than %v", runTimeout))
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stopRenewing := retry.Every(l.config.Lease/5, func(time.Time) {
		// Other failures are retried at the next tick.
		if err := l.holding(ctx, func(r *record) { r.Lease.Expires = l.conn.Now().Add(l.config.Lease) }); errors.Is(err, errLeaseLost) {
			stop(err)
		}
	})
	defer stopRenewing()
	if err := work(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}
