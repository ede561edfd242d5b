package forward

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

const (
	// joinAttemptsMax bounds how often join reads a consumer that it, or another forwarder, keeps changing.
	joinAttemptsMax = 8
	// electionWait is how long a starting forwarder waits for the stream and its consumer to have leaders.
	electionWait = 20 * time.Second
	// codeUnavailable is the error of a server that knows no leader.
	codeUnavailable = 10008
)

// errUnidentified keeps a forwarder from changing or sharing a consumer that may be another installation's.
var errUnidentified = errors.New("no node has said which installation this is")

// joinAtStart is the first [Forwarder.join].
func (f *Forwarder) joinAtStart(ctx context.Context) (v *view, err error) {
	join := func() (err error) {
		v, err = f.join(ctx)
		return err
	}
	silence := f.usher.identify(ctx)
	err = outlastElection(ctx, join)
	switch {
	case errors.Is(err, errUnidentified):
		f.log.Warn("waiting for a node to say which installation this is, because the consumer may be another's",
			"consumer", f.cfg.Consumer, "err", silence)
		if err := f.usher.awaitIdentity(ctx); err != nil {
			return nil, err
		}
		err = outlastElection(ctx, join)
	case err == nil && silence != nil:
		f.log.Warn("no node has said which installation this is; forwarding without that check until one does", "err", silence)
	}
	return v, err
}

// outlastElection repeats a call while it fails for lack of a leader, for at most electionWait. Even a healthy cluster
// has none for a consumer that another forwarder has just created.
func outlastElection(ctx context.Context, try func() error) error {
	for deadline := time.Now().Add(electionWait); ; {
		err := try()
		if !lacksLeader(err) || time.Now().After(deadline) || retry.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}

func lacksLeader(err error) bool {
	if refusal, ok := errors.AsType[*jetstream.APIError](err); ok {
		return refusal.ErrorCode == codeUnavailable
	}
	return errors.Is(err, errLeaderless) || errors.Is(err, context.DeadlineExceeded)
}

// join returns a view of a consumer that this forwarder may use, and that continues at its position. It creates,
// takes over or replaces the consumer as needed.
func (f *Forwarder) join(ctx context.Context) (*view, error) {
	for range joinAttemptsMax {
		v, err := f.consumer.read(ctx)
		if err != nil {
			return nil, err
		}
		changed, err := f.reconcile(ctx, v)
		lostRace := errors.Is(err, jetstream.ErrConsumerExists)
		if err != nil && !lostRace {
			return nil, f.consumer.explain(err)
		}
		if !changed {
			return v, nil
		}
	}
	return nil, fmt.Errorf("its consumer %s keeps changing", f.cfg.Consumer)
}

// reconcile makes at most one change to the consumer. If it reports one, the view is out of date.
func (f *Forwarder) reconcile(ctx context.Context, v *view) (changed bool, err error) {
	hasPosition := f.instance != instance{}
	switch {
	case v.consumer == nil && hasPosition:
		return true, f.resume(ctx, v, f.record)
	case v.consumer == nil:
		return true, f.begin(ctx, v)
	}
	takesOver, err := f.admit(v)
	if err != nil {
		return false, f.reportLoss(ctx, v, err)
	}
	mayBeAnothers := v.record.Owner.ID != "" && f.usher.identity().ID == ""
	// A standby would take the messages at the active forwarder's next deploy.
	startsAsStandby := !hasPosition && v.consumer.NumWaiting > 0
	if mayBeAnothers && (takesOver || startsAsStandby || f.hasNewStartTime(&v.record)) {
		return false, errUnidentified
	}
	if instanceOf(v) != f.instance {
		// A starting forwarder may have replaced a lost consumer before this one could.
		beganLater := v.consumer.Config.OptStartSeq > f.handled.Seq+1 || v.isRenumbered(f.handled)
		if hasPosition && !v.record.Placed && beganLater && !takesOver {
			return true, f.resume(ctx, v, v.record)
		}
		f.adopt(v)
	}
	f.record, f.consumer.config = v.record, v.consumer.Config
	if err := f.follow(ctx, v); err != nil {
		return false, err
	}
	switch {
	case takesOver:
		return true, f.takeOver(ctx, v)
	case v.isRenumbered(f.handled):
		return true, f.resume(ctx, v, v.record)
	case !f.cfg.StartTime.IsZero():
		return true, f.rewind(ctx, v)
	}
	return false, nil
}

// instance tells a consumer from an earlier one of the same name.
type instance struct {
	id    string // empty if release 0.6.0 created it
	start uint64
}

func instanceOf(v *view) instance {
	return instance{id: v.record.Instance, start: max(v.consumer.Config.OptStartSeq, 1)}
}

// admit refuses a consumer that is somebody else's, unless --take-over names its present state.
func (f *Forwarder) admit(v *view) (takesOver bool, err error) {
	config, name := &v.consumer.Config, f.cfg.Consumer
	isPinned := config.PriorityPolicy == jetstream.PriorityPolicyPinned && slices.Contains(config.PriorityGroups, pinGroup)
	if !isPinned || config.AckPolicy != jetstream.AckAllPolicy {
		return false, refusef("its consumer %s is not a forwarder's; choose another name with --consumer", name)
	}
	if f.cfg.StartSequence != 0 && f.cfg.StartSequence != v.record.FirstStart {
		return false, refusef("its consumer %s started at sequence %d; to move it back, pass --start-time, or choose another name with --consumer",
			name, v.record.FirstStart)
	}
	filters, own := filtersOf(config), f.usher.identity()
	code := digest(v.record.Owner.ID, filters, v.record.TakeOvers)
	switch isElsewhere := v.record.belongsElsewhere(own); {
	case !isElsewhere && slices.Equal(filters, f.cfg.Subjects):
		return false, nil
	case f.cfg.TakeOver == code:
		return true, nil
	case isElsewhere:
		return false, refusef("its consumer %s forwards to the installation %s, but --nats leads to %s. "+
			"To forward to both, choose another name with --consumer. To take the messages away from the first, at the same position, pass --take-over %s",
			name, v.record.Owner, own, code)
	default:
		return false, refusef("its consumer %s has the subject filters %q, not %q. To change them and keep the position, pass --take-over %s. "+
			"That leaves out the messages of added subjects before the position; the log then says how to import them. "+
			"Only for a further forwarder, choose another name with --consumer",
			name, filters, f.cfg.Subjects, code)
	}
}

// reportLoss tells the nodes if a refused consumer was this installation's. It then adds to the refusal how to get the
// messages that went elsewhere.
func (f *Forwarder) reportLoss(ctx context.Context, v *view, refusal error) error {
	own := f.usher.identity()
	if !v.record.belongsElsewhere(own) {
		return refusal
	}
	var from time.Time
	switch {
	case v.record.Former.ID == own.ID:
		from = v.record.Former.From
	case f.record.Owner.ID != "" && !f.record.belongsElsewhere(own): // it was replaced, or taken by release 0.7.0
		from = replayTime(f.handled, &f.record)
	default:
		return refusal
	}
	f.reports.add(note{reason: forwarding.ConsumerLost})
	f.reports.sendOne(ctx, forwarding.ConsumerLost)
	return fmt.Errorf("%w. The consumer was this installation's: to get the messages that it has missed, also pass --start-time %s",
		refusal, from.Format(time.RFC3339Nano))
}

// takeOver gives the consumer this forwarder's installation and filters. The reset makes the active forwarder notice.
func (f *Forwarder) takeOver(ctx context.Context, v *view) error {
	r := v.record
	r.TakeOvers++
	r.Handled = &f.handled
	if own := f.usher.identity(); r.belongsElsewhere(own) {
		r.Former = formerOwner{ID: r.Owner.ID, From: replayTime(f.handled, &r)}
		r.Owner = own
	}
	if err := f.consumer.update(ctx, f.cfg.Subjects, &r); err != nil {
		return err
	}
	f.log.Info("took over the consumer", "consumer", f.cfg.Consumer, "after", f.handled.Seq)
	if f.handled.Seq > 0 && !coversAll(filtersOf(&v.consumer.Config), f.cfg.Subjects) {
		liveSince := f.handled.Stored.Add(time.Millisecond).UTC().Format(time.RFC3339Nano) // an import rounds it down
		f.log.Warn("the added subjects' earlier messages are left out",
			"remedy", "to count them, run usher import --from-stream with the new filters and --live-since "+liveSince,
			"consumer", f.cfg.Consumer, "through", f.handled.Seq)
	}
	return f.consumer.reset(ctx, f.handled.Seq+1)
}

// adopt forgets the position in an earlier consumer.
func (f *Forwarder) adopt(v *view) {
	f.instance = instanceOf(v)
	f.handled = position{Seq: f.instance.start - 1, Stored: v.consumer.Created}
	if v.record.Handled != nil {
		f.handled = *v.record.Handled
	}
	f.done, f.lastCheck = position{}, check{}
	f.consumer.abandon()
	f.consumer.pin = ""
}

// follow advances the position over what other forwarders have handled.
//
// The server also moves the floor of the acknowledgements when it removes messages, and that floor is then on a removed
// one. So such a floor counts only if there is nothing else, or if an acknowledgement is what removes a message.
func (f *Forwarder) follow(ctx context.Context, v *view) error {
	if v.record.Handled != nil {
		f.handled.advance(*v.record.Handled)
	}
	floor := v.consumer.AckFloor.Stream
	if floor <= f.handled.Seq {
		return nil
	}
	m, err := f.consumer.firstMessage(ctx, leader.Query{Seq: floor})
	switch {
	case err != nil:
		return err
	case m != nil && m.Seq == floor:
		f.handled.advance(position{Seq: floor, Stored: m.Time})
	case v.record.Handled == nil || v.keepsByInterest():
		stored := v.stream.State.LastTime
		if m != nil {
			stored = m.Time
		}
		f.handled.advance(position{Seq: floor, Stored: stored})
	}
	return nil
}
