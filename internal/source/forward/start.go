package forward

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// startTimesMax bounds the values of --start-time that a consumer remembers.
const startTimesMax = 16

// begin creates the consumer of a forwarder that has no position.
func (f *Forwarder) begin(ctx context.Context, v *view) (err error) {
	r := record{Owner: f.usher.identity(), Mapping: f.mapping.digest, Placed: true}
	var from position
	switch {
	case f.cfg.StartSequence > v.stream.State.LastSeq+1:
		return refusef("it ends at sequence %d, before --start-sequence. If it was created again, pass --start-sequence 1 to forward all of its messages",
			v.stream.State.LastSeq)
	case f.cfg.StartSequence != 0:
		from, err = f.consumer.positionBefore(ctx, v, leader.Query{Seq: f.cfg.StartSequence})
	case !f.cfg.StartTime.IsZero():
		from, err = f.findStartTime(ctx, v)
		f.noteStartTime(&r, v, from)
	default:
		from, r.Placed = v.end(), false
	}
	if err != nil {
		return err
	}
	r.FirstStart = from.Seq + 1
	if f.cfg.StartSequence != 0 {
		r.FirstStart = f.cfg.StartSequence
	}
	if _, err := f.place(ctx, v, r.FirstStart, from, r); err != nil {
		return err
	}
	f.cfg.StartTime = time.Time{}
	f.logBeginning(v, from, r.Placed)
	return nil
}

// logBeginning warns of earlier messages, unless a flag has chosen the start.
func (f *Forwarder) logBeginning(v *view, from position, isChosen bool) {
	state := v.stream.State
	earlier := min(state.Msgs, from.Seq+1-min(state.FirstSeq, from.Seq+1))
	attrs := []any{"consumer", f.cfg.Consumer, "sequence", from.Seq + 1, "earlier_messages", earlier}
	if earlier == 0 || isChosen {
		f.log.Info("a new consumer begins", attrs...)
		return
	}
	f.log.Warn("a new consumer begins, and leaves out the earlier messages; if it replaces a lost one, pass --start-time", attrs...)
}

// resume replaces a consumer that is lost, or whose stream was recreated, with one at this forwarder's position.
func (f *Forwarder) resume(ctx context.Context, v *view, r record) (err error) {
	from, renumbered := f.handled, v.isRenumbered(f.handled)
	if renumbered {
		r.Again = again{}
		if from, err = f.findByTime(ctx, v); err != nil {
			return err
		}
	}
	r.Placed = true
	if _, err := f.place(ctx, v, from.Seq+1, from, r); err != nil {
		return err
	}
	if last := f.lastCheck; renumbered && last.waiting > 0 && last.end.Seq > f.handled.Seq {
		f.reports.add(removal(f.handled.Seq+1, last.end.Seq))
	}
	f.log.Warn("the consumer or the stream was lost; a new consumer continues after the last handled message",
		"consumer", f.cfg.Consumer, "sequence", from.Seq+1)
	return nil
}

// findByTime returns this forwarder's position in a stream that has other sequences now.
func (f *Forwarder) findByTime(ctx context.Context, v *view) (position, error) {
	config, state := v.stream.Config, v.stream.State
	if config.Mirror != nil || len(config.Sources) > 0 {
		return position{}, refusef("it was recreated, and may copy messages that were forwarded before. " +
			"Once it has caught up, start with a new --consumer, and with --start-sequence at the first message that is missing")
	}
	if state.Msgs == 0 || state.FirstTime.After(f.handled.Stored) {
		return position{Seq: max(config.FirstSeq, 1) - 1, Stored: f.handled.Stored}, nil
	}
	return f.consumer.positionBefore(ctx, v, leader.Query{Since: &f.handled.Stored})
}

// hasNewStartTime reports whether --start-time has yet to be applied to a consumer.
func (f *Forwarder) hasNewStartTime(r *record) bool {
	return !f.cfg.StartTime.IsZero() && !slices.Contains(r.StartTimes, startKey(f.cfg.StartTime, f.cfg.CountAgain))
}

// rewind applies --start-time to an existing consumer, once. It never moves the consumer forward.
func (f *Forwarder) rewind(ctx context.Context, v *view) error {
	r := v.record
	if !f.hasNewStartTime(&r) {
		f.log.Warn("this --start-time was applied before, so the consumer resumes where it stopped; to go back again, pass a time one second earlier",
			"consumer", f.cfg.Consumer, "after", f.handled.Seq)
		f.cfg.StartTime = time.Time{}
		return nil
	}
	from, err := f.findStartTime(ctx, v)
	if err != nil {
		return err
	}
	f.noteStartTime(&r, v, from)
	switch {
	case from.Seq >= f.handled.Seq:
		from = f.handled
		err = f.consumer.update(ctx, f.cfg.Subjects, &r)
	case v.keepsByInterest():
		return refusef("it keeps messages only for its consumers, so going back would lose the waiting ones; pass --start-time with a new --consumer")
	default:
		err = f.goBack(ctx, v, from, r)
	}
	if err != nil {
		return err
	}
	f.cfg.StartTime = time.Time{}
	f.log.Info("applied --start-time", "consumer", f.cfg.Consumer, "sequence", from.Seq+1, "before", f.handled.Seq+1)
	return nil
}

// goBack replaces the consumer with one at an earlier position, and warns of the messages that it repeats.
func (f *Forwarder) goBack(ctx context.Context, v *view, from position, r record) error {
	r.Placed = true
	pending, err := f.place(ctx, v, from.Seq+1, from, r)
	if err != nil {
		return err
	}
	added := pending - min(pending, v.waiting())
	repeated := min(added, f.handled.Seq-from.Seq) // others may have arrived meanwhile
	effect := "an event that has counted is a duplicate only among its key's last 1,024, and otherwise counts twice"
	if f.cfg.CountAgain {
		effect = "all of them count again"
	}
	if repeated > 0 {
		f.log.Warn("going back repeats messages", "consumer", f.cfg.Consumer, "messages", repeated, "effect", effect)
	}
	return nil
}

func (f *Forwarder) findStartTime(ctx context.Context, v *view) (position, error) {
	if now := v.stream.TimeStamp; f.cfg.StartTime.After(now) {
		return position{}, refusef("--start-time is in the future: its server's time is %s", now.UTC().Format(time.RFC3339))
	}
	state := v.stream.State
	beginsLater := state.Msgs == 0 || state.FirstTime.After(f.cfg.StartTime)
	if beginsLater && state.FirstSeq > 1 {
		f.log.Warn("the stream has removed its earlier messages, which may include some since --start-time", "first_sequence", state.FirstSeq)
	}
	return f.consumer.positionBefore(ctx, v, leader.Query{Since: &f.cfg.StartTime})
}

// noteStartTime records that --start-time has been applied, and led to a position.
func (f *Forwarder) noteStartTime(r *record, v *view, from position) {
	applied := append(slices.Clip(r.StartTimes), startKey(f.cfg.StartTime, false))
	if f.cfg.CountAgain {
		applied = append(applied, startKey(f.cfg.StartTime, true))
		r.Again = again{First: from.Seq + 1, Last: v.stream.State.LastSeq, Suffix: "~" + f.mapping.digest}
	}
	r.StartTimes = applied[max(0, len(applied)-startTimesMax):]
}

func startKey(at time.Time, countAgain bool) string {
	key := at.UTC().Format(time.RFC3339Nano)
	if countAgain {
		key += " again"
	}
	return key
}

// place creates the consumer, in place of any that exists: NATS cannot change a consumer's start, or reset it to before that.
// It returns how many messages the new one has.
func (f *Forwarder) place(ctx context.Context, v *view, start uint64, from position, r record) (pending uint64, err error) {
	if err := checkStream(&v.stream.Config); err != nil {
		return 0, err
	}
	if v.consumer != nil {
		if err := f.consumer.remove(ctx); err != nil {
			return 0, err
		}
	}
	r.Instance, r.Handled = rand.Text(), &from
	return f.consumer.create(ctx, start, f.cfg.Subjects, &r, v.stream.Config.ConsumerLimits)
}

func checkStream(config *jetstream.StreamConfig) error {
	for p := range subject.PartitionsMax {
		if slices.Contains(config.Subjects, subject.LogAll(p)) {
			return refusef("it is one of Usher's logs, whose events would be forwarded in a loop")
		}
	}
	if config.Retention == jetstream.WorkQueuePolicy {
		return refusef("it is a work queue, whose workers would lose the forwarded messages")
	}
	return nil
}

func removal(first, last uint64) note {
	return note{reason: forwarding.Removed, sequences: forwarding.Range{first, last}}
}
