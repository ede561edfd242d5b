package bus

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// transitionCache holds the transitions stored since the checkpoints of newly acquired partitions. A replay derives
// those transitions again. The server would refuse each one, and the partition would then read its membership
// record, one at a time. A start that replayed 500,000 transitions took 50 s that way, and 15 s with this
// bulk read.
//
// The cache only saves requests. If it is stale, the server refuses the transition and the record is read
// from there.
type transitionCache struct {
	reading sync.Mutex // held while the stream is read
	from    uint64     // the range of sequences that has been read
	to      uint64

	mu        sync.Mutex
	registers map[string]*cachedTransition // by subject
	used      time.Time
}

type cachedTransition struct {
	partition.Register
	refused bool // this entry has refused a transition
}

const (
	// tailMin is the shortest replay for which the cache is filled, and tailMax how many of the newest
	// transitions are read.
	tailMin, tailMax = 1000, 500_000
	// tailGapMax is how many transitions the cache may lack at either end. Reading them would make partitions that are
	// acquired together start one after another.
	tailGapMax = 200
	// tailEarlier allows for clock skew between servers.
	tailEarlier = time.Second
	// tailKept is how long the cache is kept without use.
	tailKept = 30 * time.Second
)

// readTail caches the transitions since p's checkpoint, if the replay is long. Partitions that are acquired
// together share the cache.
func (b *Bus) readTail(ctx context.Context, p int) error {
	c, err := b.Checkpoint(ctx, p)
	if err != nil {
		return err
	}
	if c == nil {
		c = &partition.Checkpoint{}
	}
	done := max(c.Seq, c.Beyond.Seq)
	if log, err := b.client.StreamState(ctx, subject.LogStream(p)); err != nil || log.Last-min(log.Last, done) < tailMin {
		return err
	}
	state, err := b.client.StreamState(ctx, subject.StreamTransitions)
	if err != nil || state.Messages == 0 {
		return err
	}
	// A transition derived after the checkpoint was published after the checkpoint's message was stored.
	first, err := b.firstSince(ctx, subject.StreamTransitions, time.Unix(0, c.Time).Add(-tailEarlier))
	if err != nil {
		return err
	}
	after := max(c.Transition.Sequence, first-min(first, 1), state.Last-min(state.Last, tailMax))
	t := &b.transitionCache
	t.reading.Lock()
	defer t.reading.Unlock()
	t.begin(min(after, state.Last), b.dropTail)
	if t.from < t.to && after+tailGapMax > t.from && t.to+tailGapMax > state.Last {
		return nil
	}
	if after < t.from {
		if err := b.readTailBetween(ctx, after, t.from); err != nil {
			return err
		}
		t.from = after
	}
	if err := b.readTailBetween(ctx, t.to, state.Last); err != nil {
		return err
	}
	t.to = max(t.to, state.Last)
	return nil
}

// begin allocates the cache unless it exists.
func (t *transitionCache) begin(after uint64, drop func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.registers == nil {
		t.registers = make(map[string]*cachedTransition)
		t.from, t.to = after, after
		t.used = time.Now()
		time.AfterFunc(tailKept, drop)
	}
}

func (b *Bus) readTailBetween(ctx context.Context, after, last uint64) error {
	if after >= last {
		return nil
	}
	cfg := jsclient.ConsumerConfig{StartSeq: after + 1}
	return b.client.ReadTo(ctx, subject.StreamTransitions, cfg, last, func(m *nats.Msg, meta jsclient.Metadata) error {
		stored := &jsclient.Message{Subject: m.Subject, Seq: meta.Seq, Time: time.Unix(0, meta.Time), Data: m.Data}
		b.transitionCache.add(strings.Clone(m.Subject), b.decodeMembership(&partition.RegisterKey{}, stored))
		return nil
	})
}

func (t *transitionCache) add(subj string, r partition.Register) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if before := t.registers[subj]; t.registers != nil && (before == nil || before.Sequence < r.Sequence) {
		t.registers[subj] = &cachedTransition{Register: r}
	}
}

// refuses reports whether a membership record is known to have a later sequence than expected.
func (t *transitionCache) refuses(subj string, expected uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.registers[subj]
	if r == nil {
		return false
	}
	if r.Sequence <= expected {
		delete(t.registers, subj)
		return false
	}
	r.refused, t.used = true, time.Now()
	return true
}

// take returns and removes the entry that refused a transition.
func (t *transitionCache) take(subj string, key *partition.RegisterKey) (partition.Register, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.registers[subj]
	if r == nil || !r.refused {
		return partition.Register{}, false
	}
	delete(t.registers, subj)
	r.Audience, r.Shadow = key.Audience, key.Shadow
	return r.Register, true
}

// invalidate empties the cache, which may hold data that is being erased.
func (t *transitionCache) invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.registers = nil
}

func (b *Bus) dropTail() {
	t := &b.transitionCache
	t.mu.Lock()
	defer t.mu.Unlock()
	if left := tailKept - time.Since(t.used); left > 0 && len(t.registers) > 0 && b.ctx.Err() == nil {
		time.AfterFunc(left, b.dropTail)
		return
	}
	t.registers = nil
}
