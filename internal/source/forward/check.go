package forward

import (
	"context"
	"math"
	"time"

	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

const (
	// checkEvery is how often a forwarder compares the consumer and the stream with what it knows.
	checkEvery = 5 * time.Second
	// checkTimeout bounds a check that forwarding can do without. It leaves time to renew the pin.
	checkTimeout = 2 * time.Second
	// saveEvery is how often the position is written to the consumer, which is a change of its configuration.
	saveEvery = 30 * time.Second
)

// check is what the latest check found.
type check struct {
	end     position // of the stream
	waiting uint64
	// deliversAll is set if a sequence that the consumer passes over is always a removed message.
	deliversAll bool
	// removedBelow is the sequence below which one that the consumer passes over may be a removed message.
	removedBelow uint64
	// otherMapping is set if the active forwarder has other mapping flags.
	otherMapping bool
}

// checkIfDue runs a check at its interval. Only a permanent error keeps the forwarder from going on.
func (f *Forwarder) checkIfDue(ctx context.Context) error {
	if time.Since(f.checkedAt) < f.checkEvery {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_, err := f.check(limited)
	if err == nil || isPermanent(err) || ctx.Err() != nil {
		return err
	}
	f.log.Warn("could not check the consumer", "err", err)
	return nil
}

// check notices what has changed around the forwarder: the consumer, the stream's beginning, and other forwarders.
func (f *Forwarder) check(ctx context.Context) (*view, error) {
	defer func() { f.checkedAt = time.Now() }()
	v, err := f.join(ctx)
	if err != nil {
		return nil, err
	}
	before, now := f.lastCheck, f.assess(v)
	f.lastCheck = now
	if now.otherMapping && before.otherMapping { // the pin of a predecessor that has died lasts for only one check
		f.reports.add(note{reason: forwarding.OtherMapping})
	}
	if f.isStandby(v) {
		return v, nil
	}
	removed := f.passRemoved(v)
	switch {
	case v.consumer.AckFloor.Stream > f.handled.Seq: // removing a delivered message acknowledges all before it
		err = f.consumer.reset(ctx, f.handled.Seq+1)
	case v.waiting() == 0 && !f.consumer.hasArrivals():
		removed = f.passUndelivered(before.end) || removed // the consumer may not have counted the latest messages yet
	}
	f.reports.send(ctx)
	f.save(ctx, v, removed || time.Since(f.savedAt) >= saveEvery)
	f.sendPosition()
	return v, err
}

func (f *Forwarder) assess(v *view) check {
	c := check{end: v.end(), waiting: v.waiting(), deliversAll: v.deliversAll(f.cfg.Subjects)}
	c.otherMapping = f.isStandby(v) && v.record.Mapping != "" && v.record.Mapping != f.mapping.digest
	switch {
	case c.deliversAll:
		c.removedBelow = math.MaxUint64
	case !v.keepsByInterest(): // or the messages of other subjects leave at once
		c.removedBelow = v.stream.State.FirstSeq
	}
	return c
}

func (f *Forwarder) isStandby(v *view) bool {
	return v.pinHolder() != "" && v.pinHolder() != f.consumer.pin
}

func (f *Forwarder) isActive(v *view) bool {
	return f.consumer.pinned() && v.pinHolder() == f.consumer.pin
}

// passRemoved reports the sequences between the position and the stream's first message, and moves past them.
func (f *Forwarder) passRemoved(v *view) (found bool) {
	first := min(v.stream.State.FirstSeq, f.lastCheck.removedBelow)
	if first <= f.handled.Seq+1 || f.consumer.hasArrivals() { // those that have arrived still count
		return false
	}
	if v.keepsByInterest() && !f.isActive(v) { // another forwarder may have just acknowledged them
		return false
	}
	f.reports.add(removal(f.handled.Seq+1, first-1))
	f.handled.advance(position{Seq: first - 1})
	return true
}

// passUndelivered moves to a position before which the consumer has nothing to deliver. The messages in between have
// other subjects, or else were removed.
func (f *Forwarder) passUndelivered(end position) (removed bool) {
	removed = f.lastCheck.deliversAll && end.Seq > f.handled.Seq
	if removed {
		f.reports.add(removal(f.handled.Seq+1, end.Seq))
	}
	f.handled.advance(end)
	return removed
}

// save writes the position to the consumer if that is due. The active forwarder also writes its installation and
// its mapping. Forwarding does not depend on either.
func (f *Forwarder) save(ctx context.Context, v *view, positionIsDue bool) {
	r := v.record
	if f.isActive(v) {
		r.Mapping = f.mapping.digest
		if own := f.usher.identity(); own.ID != "" && !r.belongsElsewhere(own) {
			r.Owner = own
		}
	}
	claims := r.Mapping != v.record.Mapping || r.Owner != v.record.Owner
	moved := r.Handled == nil || r.Handled.Seq != f.handled.Seq
	if isDue := claims || (moved && positionIsDue); !isDue {
		return
	}
	if v.record.Mapping != "" && r.Mapping != v.record.Mapping {
		f.log.Warn("the previous active forwarder had other mapping flags; if its events were wrong, pass --start-time with --count-again, "+
			"because a plain replay drops them as duplicates", "consumer", f.cfg.Consumer, "after", f.handled.Seq)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	r.Handled, f.savedAt = &f.handled, time.Now()
	if err := f.consumer.update(ctx, f.cfg.Subjects, &r); err != nil {
		f.log.Warn("could not save the position in the consumer", "err", err)
	}
}

// realign makes the consumer continue after the last message that is both handled and acknowledged (rule 1).
func (f *Forwarder) realign(ctx context.Context) error {
	f.consumer.abandon()
	v, err := f.check(ctx)
	if err != nil {
		return err
	}
	if !f.isActive(v) {
		return errInactive
	}
	return f.consumer.reset(ctx, min(v.consumer.AckFloor.Stream, f.handled.Seq)+1)
}

// leave hands over what a successor needs, and then the pin.
func (f *Forwarder) leave(ctx context.Context) {
	defer f.consumer.close()
	f.reports.sendAll(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	v, err := f.consumer.read(ctx)
	if err != nil || v.consumer == nil || instanceOf(v) != f.instance || f.isStandby(v) {
		return
	}
	if takesOver, err := f.admit(v); err == nil && !takesOver && f.follow(ctx, v) == nil {
		f.save(ctx, v, true)
		f.sendPosition()
	}
}

// refreshFirst reads where the stream begins, if the forwarder is behind and has filters. Only that tells the messages
// that limits remove ahead of it from those of other subjects.
func (f *Forwarder) refreshFirst(ctx context.Context, last delivery) {
	if f.lastCheck.deliversAll || f.lastCheck.removedBelow == 0 || last.following == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if stream, err := f.consumer.js.Stream(ctx, f.cfg.Stream); err == nil { // the next check logs an error
		f.lastCheck.removedBelow = stream.CachedInfo().State.FirstSeq
	}
}
