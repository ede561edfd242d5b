package recorded

import (
	"context"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Moves is [Installation.Preview] for a caller that needs only the audiences that the change moves. Its forecasts
// have no conditions, and may be [Forecast.Partial].
func (r *Installation) Moves(ctx context.Context, drafts []*audience.Definition, prune bool) (*Preview, error) {
	v, err := r.newPreview(ctx, drafts, prune, nil)
	if err != nil {
		return nil, err
	}
	newest, err := v.history.At(ctx, v.history.Newest)
	if err != nil {
		return nil, err
	}
	needsMembers := slices.ContainsFunc(v.drafts, func(d *audience.Definition) bool {
		stored := v.history.current[d.Audience]
		return stored != nil && (len(d.Carry) > 0 || v.hasRecipients(d) || stored.Digest() != d.Digest())
	})
	if !needsMembers && rules.ScopeOf(newest, v.next).Dormant {
		v.dormant = rules.NewReplay(newest, v.next)
	}
	return v, nil
}

// affected returns the users of a partition whom a dormant change can move: those with an event that its backfill
// counts. It returns nil for another change, or if finding them would take much of the log.
func (v *Preview) affected(ctx context.Context, p int) (keySet, error) {
	since, share, err := v.affectedSince(ctx, p)
	if err != nil || share == 1 {
		return nil, err
	}
	kinds := []subject.Kind{subject.KindEvents}
	if v.scoped {
		kinds = append(kinds, subject.KindTransfers) // the copies
	}
	users, err := active(ctx, v.installation.ofKinds(p, kinds...), since)
	if recalled := v.recalled[v.next.Revision()]; recalled != nil {
		for _, m := range recalled[p] {
			users.keys[(&replay.Message{Message: m}).Key()] = true
		}
	}
	return users.keys, err
}

// affectedSince returns the time since which the affected users have an event, and that period's share of the
// retention. The share is 1 if all users are counted.
func (v *Preview) affectedSince(ctx context.Context, p int) (since int64, share float64, err error) {
	if v.dormant == nil {
		return 0, 1, nil
	}
	keep, err := v.retention(ctx, p)
	now := time.Now().UnixMilli()
	since = v.dormant.Before(v.reach(p, now, keep)) + int64(rules.Margin(keep))
	if err != nil || now-since > int64(keep)/2 {
		return 0, 1, err
	}
	return since, float64(now-since) / float64(keep), nil
}

// Total counts all partitions with count, which calls [Preview.Count], and reports the running total. If a limit
// other than 0 passes first, the last report is extrapolated from the partitions so far or from a sample, and is
// [Forecast.Rough]. A small installation is always counted, and a very large one is sampled at once.
func (v *Preview) Total(ctx context.Context, limit time.Duration, count func(context.Context, int) (*Forecast, error), report func(*Forecast)) error {
	partitions, counting := v.installation.Settings.Partitions, ctx
	size, err := v.size(ctx, 0)
	if err != nil {
		return err
	}
	if limit > 0 && size*uint64(partitions) > v.exactMax {
		reads, err := v.readsOfFirst(ctx, size)
		if err != nil {
			return err
		}
		if reads > v.rateMax*max(limit, time.Second).Seconds() {
			return v.extrapolate(ctx, &Forecast{}, report)
		}
		var cancel context.CancelFunc
		counting, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	all := &Forecast{}
	for p := range partitions {
		f, err := count(counting, p)
		if err != nil && counting.Err() != nil && ctx.Err() == nil {
			return v.extrapolate(ctx, all, report)
		}
		if err != nil {
			return err
		}
		all.Add(f)
		copied := &Forecast{}
		copied.Add(all)
		report(copied)
	}
	return nil
}

// countRateMax is the messages or users per second that a count can read at best. A count that needs more for its
// first partition would be abandoned, and only delay the change.
const countRateMax = 200_000

// readsOfFirst estimates how many messages or users the count of the first partition reads, from its size. That
// includes the anonymous history in all logs.
func (v *Preview) readsOfFirst(ctx context.Context, size uint64) (float64, error) {
	_, share, err := v.affectedSince(ctx, 0)
	if err != nil {
		return 0, err
	}
	newest, err := v.history.At(ctx, v.history.Newest)
	if err != nil {
		return 0, err
	}
	passes := 1
	if v.linked && rules.NewReplay(newest, v.next) != nil {
		passes += v.installation.Settings.Partitions
	}
	return share * float64(size) * float64(passes), nil
}

func (v *Preview) extrapolate(ctx context.Context, part *Forecast, report func(*Forecast)) (err error) {
	if part.Done == 0 {
		if part, err = v.Estimate(ctx, 0); err != nil {
			return err
		}
	}
	part.scale(float64(part.Of) / float64(part.Done))
	part.Done = part.Of
	part.Rough = true
	part.Messages = nil
	report(part)
	return nil
}
