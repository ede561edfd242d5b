package backtest

import (
	"context"
	"errors"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// transitionID holds the fields by which a live and a simulated transition match.
type transitionID struct {
	recordKey
	kind membership.TransitionKind
	at   int64
}

// recordKey identifies a membership record.
type recordKey struct {
	audience membership.AudienceKey
	key      membership.UserKey
	shadow   bool
}

func recordOf(t *membership.Published) recordKey { return recordKey{t.Audience, t.Key, t.Shadow} }

func idOf(t *membership.Published) transitionID {
	return transitionID{recordOf(t), t.Kind, t.Position.At}
}

// Diff is the difference between live and simulated transitions.
type Diff struct {
	OnlyLive, OnlySimulated []membership.Published
	Both                    int  // transitions on both sides
	Omitted                 int  // simulated transitions whose live counterparts are no longer retained
	Unknown                 int  // transitions on one side that depend on data from before the log; they are not listed
	Uncounted               bool // a log is incomplete, so n was not compared everywhere
}

// differences compares live with simulated transitions. It compares N only where both can agree: the
// partition's log is complete, so that both records start from the same point, and the record has no other
// difference.
func differences(live, simulated []membership.Published, whole []bool) Diff {
	d := Diff{OnlyLive: lacking(live, simulated), OnlySimulated: lacking(simulated, live)}
	other := make(map[recordKey]bool)
	for _, side := range [][]membership.Published{d.OnlyLive, d.OnlySimulated} {
		for i := range side {
			other[recordOf(&side[i])] = true
		}
	}
	ns := make(map[transitionID]uint64, len(live))
	for i := range live {
		ns[idOf(&live[i])] = live[i].N
	}
	wrong := make(map[transitionID]bool)
	for i := range simulated {
		t := &simulated[i]
		token, err := subject.Encode(string(t.Key))
		if err != nil || !whole[subject.Partition(token, len(whole))] {
			d.Uncounted = true
			continue
		}
		if n, same := ns[idOf(t)]; same && n != t.N && !other[recordOf(t)] {
			wrong[idOf(t)] = true
		}
	}
	d.OnlyLive = append(d.OnlyLive, among(live, wrong)...)
	d.OnlySimulated = append(d.OnlySimulated, among(simulated, wrong)...)
	return d
}

// lacking returns the transitions of one side that the other lacks.
func lacking(side, other []membership.Published) []membership.Published {
	has := make(map[transitionID]int, len(other))
	for i := range other {
		has[idOf(&other[i])]++
	}
	var out []membership.Published
	for i := range side {
		c := idOf(&side[i])
		if has[c] > 0 {
			has[c]--
			continue
		}
		out = append(out, side[i])
	}
	return out
}

func among(side []membership.Published, changes map[transitionID]bool) []membership.Published {
	var out []membership.Published
	for i := range side {
		if changes[idOf(&side[i])] {
			out = append(out, side[i])
		}
	}
	return out
}

// Compare compares the result of [Live.Run], which it may overwrite, with the stored transitions.
func (l *Live) Compare(ctx context.Context, simulated []membership.Published) (Diff, error) {
	stored, kept, err := l.stored(ctx, simulated)
	if err != nil {
		return Diff{}, err
	}
	d := differences(stored, kept, l.complete)
	d.Both = len(kept) - len(d.OnlySimulated)
	d.Omitted = len(simulated) - len(kept)
	d.Uncounted = d.Uncounted || slices.Contains(l.complete, false)
	unknown := func(t membership.Published) bool { return !l.replay.Knows(t.Audience, t.Key, t.Position.At) }
	differing := len(d.OnlyLive) + len(d.OnlySimulated)
	d.OnlyLive = slices.DeleteFunc(d.OnlyLive, unknown)
	d.OnlySimulated = slices.DeleteFunc(d.OnlySimulated, unknown)
	d.Unknown = differing - len(d.OnlyLive) - len(d.OnlySimulated)
	return d, nil
}

// Edited returns when each selected audience was last added or changed in the installation, if that was within the
// period. A draft counts as always active, so it differs until then. Call it after [Live.Run].
func (l *Live) Edited(ctx context.Context) (map[membership.AudienceKey]int64, error) {
	live, err := l.installation.History(ctx, nil)
	if err != nil {
		return nil, err
	}
	edited := make(map[membership.AudienceKey]int64)
	for revision, m := range l.revisions { // a maximum; the order does not matter
		previous, _ := partition.RevisionBefore(m.Body)
		before, errBefore := live.At(ctx, previous)
		after, errAfter := live.At(ctx, revision)
		if err := errors.Join(errBefore, errAfter); err != nil {
			return nil, err
		}
		for _, key := range l.audiences {
			was, existed := before.Definition(key)
			is, exists := after.Definition(key)
			changed := exists && (!existed || is.Digest() != was.Digest())
			if changed && m.At >= l.from {
				edited[key] = max(edited[key], m.At)
			}
		}
	}
	return edited, nil
}
