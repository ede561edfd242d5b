package recorded

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
)

// loadAnonymousHistory computes, once per rule change, the backfills of anonymous history. They come from the
// logs of the merged ids, whose owners would send them.
func (v *Preview) loadAnonymousHistory(ctx context.Context, from, to *rules.RuleSet) error {
	if !v.linked || v.recalled[to.Revision()] != nil {
		return nil
	}
	recalled := make([][]dryrun.Message, v.installation.Settings.Partitions)
	for p := range recalled {
		if err := v.loadAnonymousHistoryFrom(ctx, p, from, to, recalled); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	for p := range recalled {
		decoder, err := v.installation.decoder(ctx, p)
		if err != nil {
			return err
		}
		recalled[p] = slices.DeleteFunc(recalled[p], func(m dryrun.Message) bool { return decoder.DropsTransfer(m.Body) })
	}
	v.recalled[to.Revision()] = recalled
	return nil
}

func (v *Preview) loadAnonymousHistoryFrom(ctx context.Context, p int, from, to *rules.RuleSet, recalled [][]dryrun.Message) error {
	keep, err := v.retention(ctx, p)
	if err != nil {
		return err
	}
	r, now := v.installation, time.Now().UnixMilli()
	plan := rules.NewReplay(from, to)
	if plan == nil {
		return nil
	}
	linked, err := active(ctx, r.ofKinds(p, subject.KindTransfers), plan.Before(v.reach(p, now, keep))) // only they send any
	if err != nil || len(linked.keys) == 0 {
		return err
	}
	run := replay.NewShared(false).NewPlayer(from, SessionConfig(&r.Settings), r.Part(p, nil), replay.Observer{}).Run
	past := r.source(p, bus.Range{}).Of(linked.keys.filter())
	given, err := run.Recall(v.changeTo(to, p, now, math.MaxUint64, keep), past.Below(ctx, math.MaxUint64))
	for _, g := range given {
		token, err := subject.Encode(string(g.To))
		if err != nil {
			continue // no such user can have a log
		}
		at := subject.Partition(token, len(recalled))
		recalled[at] = append(recalled[at], dryrun.Message{Kind: rules.TransferInput, Body: g.Payload, Recalled: to.Revision(), Span: g.Span})
	}
	return err
}

// hasMerges reports whether the retained logs have any identity merge.
func (r *Installation) hasMerges(ctx context.Context) (bool, error) {
	for p := range r.Settings.Partitions {
		if m, err := r.lastOf(ctx, p, subject.KindTransfers); m != nil || err != nil {
			return m != nil, err
		}
	}
	return false, nil
}
