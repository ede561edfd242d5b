package usher

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// A [FromMembers] consumer reads the audience's stored history, because the server's policy last_per_subject loses
// messages. Of the transitions up to its start, it passes on only the entries that are still their record's last.
//
// Some replicas cannot tell those from the others: those of 0.7.0 and earlier, and those that may not read single
// messages. They pass on the whole history, which ends in the same members, provided that each entry's exit follows:
//
//  1. The start is under a key that earlier releases do not know, so they drop no exit.
//  2. Such a replica removes a mark from the consumer before it pulls. From then on no replica drops an exit.
//  3. An exit is dropped only after its entry has been settled, so a takeover cannot deliver the entry alone.

const (
	// historyEndKey is the metadata key of the stream's last sequence at the consumer's creation.
	historyEndKey = "usher_history_end"
	// listEndKey is the same for a consumer of 0.7.0 or earlier, which has the policy last_per_subject.
	listEndKey = "usher_began"
	// ackWaitMark is the mark of rule 2. It is added to the ack wait, which every release sets when it starts.
	ackWaitMark = time.Nanosecond
)

func markAckWait(wait time.Duration) time.Duration {
	return wait.Truncate(time.Millisecond) + ackWaitMark
}

func isMarked(cfg *jetstream.ConsumerConfig) bool {
	return cfg.Metadata[historyEndKey] != "" && cfg.AckWait == markAckWait(cfg.AckWait)
}

// mayReadTransitions reports whether the client may read single transitions.
func (c *Client) mayReadTransitions(ctx context.Context) bool {
	return leader.Permitted(withDefaultTimeout(ctx), c.nc, subject.StreamTransitions)
}

// memberLoad is what a replica knows about the transitions from before its consumer's creation.
type memberLoad struct {
	end        uint64      // the stream's last sequence at the creation; 0 without FromMembers
	listed     bool        // the consumer has listEndKey, so every replica drops the exits
	unchecked  bool        // this replica may not read single transitions
	handedOver atomic.Bool // another replica has received transitions since marked was read

	mu     sync.Mutex
	marked bool
}

func (c *Client) newMemberLoad(ctx context.Context, cfg *jetstream.ConsumerConfig) *memberLoad {
	l := &memberLoad{listed: cfg.Metadata[listEndKey] != "", marked: isMarked(cfg)}
	key := historyEndKey
	if l.listed {
		key = listEndKey
	}
	l.end, _ = strconv.ParseUint(cfg.Metadata[key], 10, 64) // absent: 0
	l.unchecked = l.end > 0 && !l.marked && !c.mayReadTransitions(ctx)
	return l
}

// dropsExits reports whether no replica can have passed on a past membership's entry.
func (l *memberLoad) dropsExits(ctx context.Context, consumer jetstream.Consumer) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.marked && l.handedOver.Swap(false) {
		info, err := consumer.Info(withDefaultTimeout(ctx))
		if err != nil {
			l.handedOver.Store(true)
			return false, err
		}
		l.marked = isMarked(&info.Config)
	}
	return l.listed || l.marked, nil
}

// checkMember returns errObsolete if a transition from before the consumer's creation is not to be passed on. It
// retries until the server responds.
func (c *dispatcher) checkMember(ctx context.Context, d *delivery) error {
	for n := 0; ; n++ {
		obsolete, err := c.isObsolete(ctx, d)
		switch {
		case err == nil && obsolete:
			return errObsolete
		case err == nil:
			return nil
		case !c.sleep(retry.Backoff(n, retryWaitMin, retryWaitMax)):
			return errStopping
		}
	}
}

func (c *dispatcher) isObsolete(ctx context.Context, d *delivery) (bool, error) {
	if d.transition.Type == Exited {
		drops, err := c.load.dropsExits(ctx, c.consumer)
		if drops || err != nil || c.load.unchecked {
			return drops, err
		}
		return c.isErased(ctx, d)
	}
	if c.load.unchecked {
		return false, nil
	}
	if c.holdsSuccessor(d) {
		return true, nil
	}
	query := leader.Query{Last: c.subjectOf(d)}
	last, err := leader.Get(withDefaultTimeout(ctx), c.client.nc, subject.StreamTransitions, query)
	return last == nil || last.Seq != d.seq, err
}

// holdsSuccessor reports whether the next transition of d's membership record has arrived, which saves a read.
func (c *dispatcher) holdsSuccessor(d *delivery) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, later := range c.queues[d.transition.Key] {
		if later.prevSeq == d.seq {
			return true
		}
	}
	return false
}
