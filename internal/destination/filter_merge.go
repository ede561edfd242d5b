package destination

import (
	"context"
	"errors"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// An identity merge moves a membership with two transitions, which different
// partitions store in either order: the anonymous ID's exit and the user's entry.
//
// The trigger of a moved membership is always its original entry. If that is
// still undelivered at the merge, the user's entry is sent in its place, and
// otherwise the user's entry is skipped, unless the original could reach nobody.
// The retry of a guest's open entry never follows a merge, so only one of the two can be sent. A deferred entry
// is still undelivered, and does follow it.

const (
	// mergeWindow is the most time between the storing of an exit and of the entry
	// that continues it. It exceeds the 10 s that a user waits for merged history.
	mergeWindow = 15 * time.Second
	// mergeWait is how long one half of a merge waits for the other where a wrong
	// guess loses nothing.
	mergeWait = 2 * time.Second
	// entryWait is how long a user's entry waits for an anonymous ID without a
	// membership record, whose entry may be in flight.
	entryWait = 200 * time.Millisecond
	// mergeChainMax is how many consecutive merges are followed.
	mergeChainMax = 8
)

// await waits until limit has passed since the delivery first waited, and then
// returns the fallback.
func await(d *delivery, limit time.Duration, fallback verdict) verdict {
	if d.waitingSince.IsZero() {
		d.waitingSince = time.Now()
	}
	waited := time.Since(d.waitingSince)
	tooOldToWait := limit <= mergeWait && time.Since(d.stored) > 4*mergeWindow
	if waited >= limit || tooOldToWait {
		return fallback
	}
	return verdict{wait: min(max(waited, 20*time.Millisecond), limit-waited, time.Second)}
}

// otherSide returns the last transition of the ID that r was merged with.
func (f *filter) otherSide(ctx context.Context, r *record) (*record, error) {
	token, err := subject.Encode(string(r.MergedWith))
	if err == nil && f.cfg.Mode == preset.Trigger {
		_, err = f.barrier(ctx, CaughtUpRequest{Key: r.MergedWith})
	}
	if err != nil {
		return nil, err
	}
	return f.read(ctx, query{Last: subject.Transition(string(r.Audience), token)})
}

// counterpart searches backwards from last for the other half of r's merge.
func (f *filter) counterpart(ctx context.Context, r, last *record) (*record, error) {
	kind := usher.Entered
	if r.Type == usher.Entered {
		kind = usher.Exited
	}
	for c := last; c != nil && r.stored.Sub(c.stored) <= mergeWindow; {
		if c.isMerge(kind) && c.MergedWith == r.Key && c.stored.Sub(r.stored) <= mergeWindow {
			return c, nil
		}
		if c.predecessor == 0 {
			break
		}
		var err error
		if c, err = f.read(ctx, query{Seq: c.predecessor}); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// mergeEntry decides whether a user's merge entry is a trigger of its own.
func (f *filter) mergeEntry(ctx context.Context, d *delivery) (verdict, error) {
	send := verdict{send: d.record}
	last, err := f.otherSide(ctx, d.record)
	if err != nil {
		return verdict{}, err
	}
	exit, err := f.counterpart(ctx, d.record, last)
	switch {
	case err != nil:
		return verdict{}, err
	case exit == nil && d.acknowledged(): // its first attempt has waited
		return send, nil
	case exit == nil && last != nil && last.Type == usher.Entered:
		return await(d, mergeWait, send), nil
	case exit == nil:
		return await(d, entryWait, send), nil
	case exit.UserID != "", !f.cfg.KnownOnly && f.outcomes == nil:
		return verdict{skip: SkipMerged}, nil
	}
	return f.afterGuest(ctx, d, exit)
}

// afterGuest lets a user's entry take the place of a guest's that was skipped as anonymous, or for lack of an address
// or consent. On a channel it closes the guest's entry and uses its ID, because an attempt may have preceded the skip.
//
// The same holds for a guest's duplicate announcement, so that the address's slot decides about the user's entry. If it
// were skipped as merged, the ID that came first could later yield to it, and the inbox would get neither.
func (f *filter) afterGuest(ctx context.Context, d *delivery, exit *record) (verdict, error) {
	send, merged := verdict{send: d.record}, verdict{skip: SkipMerged}
	original, err := f.beforeChanges(ctx, query{Seq: exit.predecessor})
	switch {
	case err != nil:
		return merged, err
	case original == nil && !f.cfg.KnownOnly:
		return merged, nil
	case original == nil:
		return send, nil
	case !f.cfg.KnownOnly:
		if s := f.scheduler.Load(); s != nil && s.holds(original) { // it may be in a request
			return verdict{}, errBehind
		}
		f.outcomes.flush(ctx)
		found, err := f.outcomes.find(ctx, []*record{original})
		ended, known := found[original.seq]
		if err != nil || !known { // the outcome is about to be stored, or the original is pending and sends this entry
			return await(d, mergeWait, merged), err
		}
		if skip := Skip(ended.Reason); !skip.unreachable() && skip != SkipDuplicateAddress {
			return merged, nil
		}
		if ended.OpenFor > 0 {
			f.outcomes.add(outcome{delivery: &delivery{record: original}, skip: Skip(ended.Reason)})
		}
		if f.cfg.Channel != "" {
			d.inPlaceOf = original
		}
	}
	d.guestEntered = original.At
	guest := *original
	guest.deferral = d.deferral // the age counts from the morning for which the user's entry has waited
	if skip := f.ineligible(&guest); skip != "" {
		return verdict{skip: skip}, nil
	}
	return send, nil
}

// beforeChanges reads a transition. If that only gave a carried field a new value, it returns the membership's first entry.
func (f *filter) beforeChanges(ctx context.Context, q query) (*record, error) {
	r, err := f.read(ctx, q)
	for r != nil && r.Cause == usher.CauseChanged {
		r, err = f.read(ctx, query{Seq: r.predecessor})
	}
	return r, err
}

// mayCancelDeferred reports whether a transition is the exit of a sign-in, on a channel with hours.
func (f *filter) mayCancelDeferred(r *record) bool {
	hasHours := f.cfg.Policy != nil && f.cfg.Policy.Hours != nil
	return hasHours && r.isMerge(usher.Exited) && r.predecessor != 0
}

// cancelDeferred skips a user's message that waits for the morning, if the ID that has merged into them has had it.
//
// For example, an announcement starts at night in the zone of Ann's account. Her laptop is a guest without a zone, and
// gets the message at once. If she signs in there before her morning, she needs no second one.
func (f *filter) cancelDeferred(ctx context.Context, exit *record) error {
	token, err := subject.Encode(string(exit.MergedWith))
	if err != nil {
		return err
	}
	own, err := f.beforeChanges(ctx, query{Last: subject.Transition(string(exit.Audience), token)})
	if err != nil || own == nil {
		return err
	}
	guests, err := f.beforeChanges(ctx, query{Seq: exit.predecessor})
	if err != nil || guests == nil {
		return err
	}
	f.outcomes.flush(ctx)
	found, err := f.outcomes.find(ctx, []*record{own, guests})
	waiting := found[own.seq]
	if err != nil || !waiting.isDeferred() || found[guests.seq].Outcome != OutcomeDelivered {
		return err
	}
	own.deferral = waiting.Deferral
	f.outcomes.add(outcome{delivery: &delivery{record: own}, skip: SkipMerged})
	if !f.outcomes.sync(ctx) {
		return errUnstored
	}
	return nil
}

// continuation returns the user's entry that continues a superseded entry.
func (f *filter) continuation(ctx context.Context, d *delivery, entry *record) (verdict, error) {
	left := verdict{skip: SkipLeft}
	exit, err := f.successor(ctx, entry)
	switch {
	case err != nil || exit == nil || exit.predecessor != entry.seq:
		return left, err
	case exit.Cause == usher.CauseChanged:
		return f.afterChange(ctx, d, exit)
	case !exit.isMerge(usher.Exited):
		return left, nil
	case d.reopened != nil && exit.UserID == "":
		return verdict{skip: skipSignedIn}, nil
	}
	last, err := f.otherSide(ctx, exit)
	if err != nil {
		return left, err
	}
	next, err := f.counterpart(ctx, exit, last)
	switch {
	case err != nil:
		return left, err
	case next != nil && next.UserID != "":
		return verdict{send: next}, nil
	}
	displaced, err := f.displacesAnnouncement(ctx, d, last)
	switch {
	case err != nil:
		return left, err
	case displaced:
		return verdict{send: last}, nil
	case last != nil && last.UserID == "", time.Since(exit.stored) > 4*mergeWindow:
		return left, nil // the first: a user whom the merged history disqualified
	case last != nil && last.Type == usher.Entered:
		return verdict{skip: SkipMerged}, nil // already a member, with a trigger of their own
	}
	return await(d, mergeWindow+time.Second, left), nil
}

// displacesAnnouncement reports whether a merged ID's unsent message must take the place of the user's own, which is
// or will be skipped as a duplicate. own is the user's last transition, or nil.
//
// For example, Ann's laptop gets the slot of her address, and the vendor is down. If she then signs in there, and the
// laptop's message yielded to her account's as usual, she would get neither.
func (f *filter) displacesAnnouncement(ctx context.Context, d *delivery, own *record) (bool, error) {
	isMember := own != nil && own.Type == usher.Entered && own.UserID != ""
	if !isMember || f.cfg.Policy == nil || f.outcomes == nil {
		return false, nil
	}
	request, _ := f.messageRequest(d, own) // a channel always needs it
	to, err := f.recipient(ctx, request)
	switch {
	case err != nil:
		return false, err
	case to.Behind:
		return false, errBehind
	case to.HasAnnouncement:
		return true, nil
	}
	f.outcomes.flush(ctx) // a request that was surely refused has released the slot
	found, err := f.outcomes.find(ctx, []*record{own})
	if errors.Is(err, errPageDamaged) {
		return false, nil
	}
	return Skip(found[own.seq].Reason) == SkipDuplicateAddress, err
}

// mergeExit omits an exit that would remove a member from a receiver that treats
// both IDs as one user.
func (f *filter) mergeExit(ctx context.Context, d *delivery) (verdict, error) {
	r := d.record
	for range mergeChainMax {
		next, err := f.otherSide(ctx, r)
		switch {
		case err != nil:
			return verdict{}, err
		case next != nil && next.Type == usher.Entered && next.UserID != "":
			return verdict{skip: SkipMerged}, nil
		case next == nil || !next.isMerge(usher.Exited) || next.MergedWith == r.Key:
			return await(d, mergeWait, verdict{send: d.record}), nil
		}
		r = next
	}
	return verdict{send: d.record}, nil
}
